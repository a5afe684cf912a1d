import { assert, compareText } from '../../../base/index.ts';
import type { DeployedCheckout, ListedVariable, RequestOf } from '../../../contract/index.ts';
import {
  decideVariableChange,
  inputStackOf,
  overriddenVariables,
  variableSources,
  variableStatuses,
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
import { copyRotatedSecrets } from './rotated-secrets.ts';

/**
 * Lists the stored variables by name. It copies an allowlist of fields, because viewers receive the result.
 *
 * @param includesKept Also lists the variables that only the deployed `.env` has.
 */
export function listVariables(view: View, stack: string, includesKept: boolean): ListedVariable[] {
  const sources = variableSources(view, stack);
  const listed = new Map<string, ListedVariable>();
  if (includesKept) for (const [Name, Sources] of sources) listed.set(Name, { Name, Sources });
  for (const { Name, State, UpdatedAt, WasRolledBack } of variableStatuses(view, stack))
    listed.set(Name, {
      Name,
      Sources: sources.get(Name) ?? [],
      State,
      UpdatedAt,
      ...(WasRolledBack && { WasRolledBack }),
    });
  for (const [name, OverriddenIn] of overriddenVariables(view, stack)) {
    const variable = listed.get(name);
    if (variable !== undefined) listed.set(name, { ...variable, OverriddenIn });
  }
  return [...listed.values()].sort((a, b) => compareText(a.Name, b.Name));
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
  ports: ApiPorts,
  exchange: Exchange,
  { Variables, KeepExisting = false, RotatedSecretsOf }: RequestOf<'POST /stacks/{name}/variables'>,
) {
  const stack = exchange.param('name');
  exchange.subject = { id: undefined, name: stack };
  const values = new Map(Variables.map(({ Name, ...content }) => [Name, content]));
  const secrets = RotatedSecretsOf ? await copyRotatedSecrets(ports, exchange, RotatedSecretsOf, stack) : [];
  let update: ReturnType<typeof decideVariableChange> | undefined;
  await commit(ports.swarm, exchange.signal, 'the variables', (view, now) => {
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
  return {
    Changed: update.changed,
    Imported: [],
    ...(secrets.length > 0 && { CopiedSecrets: secrets }),
    ...warningFields(warnings),
  };
}
