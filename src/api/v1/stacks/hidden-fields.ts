/** Decides which commands and labels a plan hides, because they contain the value of a variable. See docs/design/checkouts.md. */
import { formatList } from '../../../base/index.ts';
import type { Plan } from '../../../contract/index.ts';
import {
  contentOf,
  type DeploymentPlan,
  usedStoredVariables,
  type Warning,
  warningsAbout,
} from '../../../control/index.ts';
import { type RevisionContent, stackId, type VariableFields } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type Hiding, plainFields } from './fields.ts';
import { storedVariables } from './variables.ts';

/** Viewers can read these fields, which often get a password as an argument. */
const COMMAND_FIELD = /^(command|entrypoint|healthcheck\.test|deploy\.labels\..*command)$/;
const LABEL_FIELD = /^(deploy\.|volumes\..*\.)?labels\./;
/** Every deployment prints its images and its URLs anyway. */
const PUBLIC_LABEL_FIELD = /^deploy\.labels\.(com\.docker\.stack\.image|ruche\.http\.([^.]+\.)?(host|redirect-from))$/;
/** Most variables in labels are host names and the like, so only these names cause a warning. They do not decide what is hidden. */
const CREDENTIAL_NAME = /PASSW|SECRET|CREDENTIAL|(PASS|PWD|TOKEN|KEY|AUTH|USERS)$/i;

/**
 * Returns what a comparison of a service hides.
 *
 * A field is hidden if one of the compared revisions has a variable in it. That also covers a manual edit of the field. A live service
 * can have a spec from any other revision too, after a failed deployment or `docker service rollback`. Therefore, a text is also hidden
 * if another kept revision has built the same text from a variable.
 */
export function hidingFor(
  view: View,
  stack: string,
  compared: readonly RevisionContent[],
): (service: string) => Hiding {
  const stored = view.get('stack', stackId(stack));
  const kept = stored?.History.map(({ Number: number }) => contentOf(view, stored, number)) ?? [];
  return (service) => {
    const fieldsByRevision = new Map<RevisionContent, ReadonlyMap<string, string>>();
    const textIn = (content: RevisionContent, field: string) => {
      const fields = fieldsByRevision.get(content) ?? fieldsOfService(view, content, service);
      fieldsByRevision.set(content, fields);
      return fields.get(field);
    };
    return (field, texts) => {
      const isCommandOrLabel = COMMAND_FIELD.test(field) || LABEL_FIELD.test(field);
      if (!isCommandOrLabel || PUBLIC_LABEL_FIELD.test(field)) return false;
      if (compared.some((content) => hasVariable(content, service, field))) return true;
      const withVariable = kept.filter((content) => hasVariable(content, service, field));
      return withVariable.some((content) => texts.some((text) => text === textIn(content, field)));
    };
  };
}

function fieldsOfService(view: View, { Services }: RevisionContent, service: string): ReadonlyMap<string, string> {
  const version = Services.find(({ Spec }) => Spec.Name === service);
  return version === undefined ? new Map() : plainFields(view, version);
}

function hasVariable(content: RevisionContent, service: string, field: string): boolean {
  const recorded = recordedFields(content, service);
  if (recorded !== undefined) return Object.hasOwn(recorded, field);
  // Version 0.5 has recorded only that a revision used variables, so any command or label can have one.
  const usedVariables = Boolean(content.Checkout?.SuppliedVariables?.length) || usedStoredVariables(content);
  return usedVariables && content.Services.some(({ Spec }) => Spec.Name === service);
}

function recordedFields({ Inputs }: RevisionContent, service: string): VariableFields | undefined {
  const byService = Inputs?.VariableFields ?? {};
  return Object.hasOwn(byService, service) ? byService[service] : undefined;
}

/** Warns of the stored variables that a plan puts into commands and labels. Unlike the plan, the service does not hide them from viewers. */
export function exposedVariableWarnings({ view, proposed }: DeploymentPlan, { Changes }: Plan): Warning[] {
  const { Values } = storedVariables(view, proposed.stack);
  return Changes.flatMap(({ Name, Fields }) => {
    const recorded = new Map(Object.entries(recordedFields(proposed.content, Name) ?? {}));
    const exposed = Fields.flatMap(({ Field }) => {
      const storedNames = (recorded.get(Field) ?? []).filter((name) => Object.hasOwn(Values, name));
      return storedNames.filter((name) => COMMAND_FIELD.test(Field) || CREDENTIAL_NAME.test(name));
    });
    if (exposed.length === 0) return [];
    const message = `${Name}: viewers can read ${formatList([...new Set(exposed)])} in a command or a label; pass passwords in the environment or as secrets`;
    return warningsAbout(Name, { 'exposed-variable': [message] });
  });
}
