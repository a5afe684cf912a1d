import { assert, formatList } from '../../../base/index.ts';
import type { DeployedCheckout, FieldChange, Plan, RequestOf } from '../../../contract/index.ts';
import {
  containsValue,
  decideVariableChange,
  inputStackOf,
  variableStatuses,
  type Warning,
  warningsAbout,
} from '../../../control/index.ts';
import { stackVariablesId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { authorizeVariables } from '../../access/stack-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { warningFields } from '../warnings.ts';
import { withFindings } from './plan.ts';

/** Viewers can read these fields, which often get a password as an argument. */
const COMMAND_FIELD = /^(command|entrypoint|healthcheck\.test|deploy\.labels\..*command)$/;
/** Viewers can read labels too. Most variables there are host names and the like, so only the names of credentials count. */
const LABEL_FIELD = /^(deploy\.)?labels\./;
const CREDENTIAL_NAME = /PASSW|SECRET|CREDENTIAL|(PASS|PWD|TOKEN|KEY|AUTH|USERS)$/i;

function isExposedIn(field: string, variable: string): boolean {
  return COMMAND_FIELD.test(field) || (LABEL_FIELD.test(field) && CREDENTIAL_NAME.test(variable));
}

/** Copies an allowlist of fields, because viewers receive the result. */
export function listVariables(view: View, stack: string) {
  return variableStatuses(view, stack).map(({ Name, State, UpdatedAt }) => ({ Name, State, UpdatedAt }));
}

/** Returns the values, which only operators of the stack and of its previews may receive. */
export function storedVariables(view: View, stack: string): DeployedCheckout['Variables'] {
  const stored = view.get('stackVariables', stackVariablesId(inputStackOf(stack)));
  const variables = stored?.Internal.Variables ?? [];
  const values = variables.flatMap(({ Name, Value }) => (Value === undefined ? [] : [[Name, Value]]));
  const templates = variables.flatMap(({ Name, Template }) => (Template === undefined ? [] : [[Name, Template]]));
  return {
    Generation: stored?.Spec.Generation ?? 0,
    Values: Object.fromEntries(values),
    ...(templates.length > 0 && { Templates: Object.fromEntries(templates) }),
  };
}

export async function updateVariables(
  { swarm }: ApiPorts,
  exchange: Exchange,
  { Variables, KeepExisting = false }: RequestOf<'POST /stacks/{name}/variables'>,
) {
  const stack = exchange.param('name');
  exchange.subject = { id: undefined, name: stack };
  const values = new Map(Variables.map(({ Name, ...content }) => [Name, content]));
  let update: ReturnType<typeof decideVariableChange> | undefined;
  await commit(swarm, exchange.signal, 'the variables', (view, now) => {
    authorizeVariables(view, exchange.identity?.permissions, stack);
    update = decideVariableChange(
      view,
      stack,
      { values, keepsExisting: KeepExisting, author: authorOf(exchange) },
      now,
    );
    return update.transaction;
  });
  assert(update !== undefined, 'a commit decides its transaction');
  const warnings = warningsAbout(stack, { setting: update.warnings });
  return { Changed: update.changed, Imported: [], ...warningFields(warnings) };
}

/** Hides the commands and labels in a plan that contain the value of a stored variable, and warns that the service itself does not hide them. */
export function withoutStoredValues(view: View, plan: Plan, showsValues: boolean): Plan {
  const variables = Object.entries(storedVariables(view, plan.Stack).Values);
  const namesIn = (field: string, text: string | undefined) =>
    variables.flatMap(([name, value]) => (isExposedIn(field, name) && containsValue(text, value) ? name : []));
  const hide = (change: FieldChange): FieldChange => {
    const { Before, After, ...rest } = change;
    const hasValue = [Before, After].some((text) => namesIn(change.Field, text).length > 0);
    return hasValue && !showsValues ? { ...rest, Redacted: true } : change;
  };
  const warnings: Warning[] = plan.Changes.flatMap(({ Name, Fields }) => {
    const names = new Set(Fields.flatMap(({ Field, After }) => namesIn(Field, After)));
    const message = `${Name}: viewers can read ${formatList([...names])} in a command or a label; pass passwords in the environment or as secrets`;
    return names.size === 0 ? [] : warningsAbout(Name, { 'exposed-variable': [message] });
  });
  const Changes = plan.Changes.map((change) => ({ ...change, Fields: change.Fields.map(hide) }));
  const ManualChanges = plan.ManualChanges.map((change) => ({ ...change, Fields: change.Fields.map(hide) }));
  return withFindings({ ...plan, Changes, ManualChanges }, warnings);
}
