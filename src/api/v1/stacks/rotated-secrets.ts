/** Copies rotated secrets to a new stack, whose files would otherwise bring back the content from before the rotation. */
import { baseRevision, payloadCreation } from '../../../control/index.ts';
import { parentStackOf, payloadOf, type Secret, STACK_LABEL } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { authorizeRollback } from '../../access/stack-rules.ts';
import { denied, invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

/** Returns the names of the copies. Each is its own write, because the secrets together may be too large for one. */
export async function copyRotatedSecrets(
  { swarm, random }: ApiPorts,
  { identity, signal }: Exchange,
  source: string,
  target: string,
): Promise<string[]> {
  if ([source, target].some((stack) => parentStackOf(stack) !== undefined))
    throw invalid('secrets cannot be copied from or to a preview');
  const view = await consistentView(swarm, signal);
  const copies = missingSecrets(view, source, target);
  const permissions = identity?.permissions;
  for (const stack of [source, target]) {
    if (permissions?.operates(stack) === false) throw denied(`you are not an operator of stack ${stack}`);
    if (copies.size > 0) authorizeRollback(view, permissions, stack, baseRevision(view, stack)?.content);
  }
  if (baseRevision(view, target) !== undefined)
    throw invalid(`stack ${target} has been deployed, so its data may depend on its own secrets; rotate them instead`);
  for (const [Name, secret] of copies)
    await commit(swarm, signal, `the secret ${Name}`, (current, now) => {
      const Labels = { ...secret.Spec.Labels, [STACK_LABEL]: target };
      const spec = { ...secret.Spec, Name, Labels, Data: payloadOf(secret).Data };
      return asRotated(payloadCreation(current, 'secret', spec, { now, random }).transaction, Name, secret);
    });
  return [...copies.keys()];
}

/** Returns the rotated secrets of the source by their names in the target. */
function missingSecrets(view: View, source: string, target: string): Map<string, Secret> {
  const missing = new Map<string, Secret>();
  for (const { Kind, ID } of baseRevision(view, source)?.content.Payloads ?? []) {
    const secret = Kind === 'secret' ? view.get('secret', ID) : undefined;
    const { VersionOf, Rotation } = secret?.Internal ?? {};
    if (secret === undefined || Rotation === undefined || !VersionOf?.startsWith(`${source}_`)) continue;
    const name = target + VersionOf.slice(source.length);
    if (view.byName('secret', name).length === 0) missing.set(name, secret);
  }
  return missing;
}

/** The copy retires the same contents as its original, so a deployment prefers it to an outdated file. */
function asRotated({ preconditions, changes }: Transaction, name: string, { Internal }: Secret): Transaction {
  const Rotation = { RetiredContents: [], ...Internal.Rotation, Of: name, Replaces: [] };
  return {
    preconditions,
    changes: changes.map((change) => {
      if (change.kind !== 'put' || change.table !== 'secret') return change;
      const { object } = change;
      return { ...change, object: { ...object, Internal: { ...object.Internal, VersionOf: name, Rotation } } };
    }),
  };
}
