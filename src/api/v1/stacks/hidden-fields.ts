/** Decides which commands and labels a plan hides, because they contain the value of a variable. See docs/design/checkouts.md. */
import { contentOf, usedStoredVariables } from '../../../control/index.ts';
import { type RevisionContent, stackId, type VariableFields } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLabelVisible } from '../../access/viewer-redaction.ts';
import { type Hiding, plainFields } from './fields.ts';

/** These fields often get a password as an argument. */
const COMMAND_FIELD = /^(command|entrypoint|healthcheck\.test|deploy\.labels\..*command)$/;
const LABEL_FIELD = /^(deploy\.|volumes\..*\.)?labels\./;
/** Every deployment prints its images and its URLs anyway. */
const PUBLIC_LABEL_FIELD = /^deploy\.labels\.(com\.docker\.stack\.image|ruche\.http\.([^.]+\.)?(host|redirect-from))$/;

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

/** Returns what a comparison hides from a viewer, who gets no command and only the labels with settings. */
export function hidingForViewers(
  view: View,
  stack: string,
  compared: readonly RevisionContent[],
): (service: string) => Hiding {
  const hidingOf = hidingFor(view, stack, compared);
  return (service) => {
    const hasVariableIn = hidingOf(service);
    return (field, texts) => {
      const isHiddenLabel = LABEL_FIELD.test(field) && !isLabelVisible(field.replace(LABEL_FIELD, ''));
      return isHiddenLabel || COMMAND_FIELD.test(field) || hasVariableIn(field, texts);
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
