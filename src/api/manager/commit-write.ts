import { assert, Semaphore } from '../../base/index.ts';
import type { Write, WriteContext } from '../../control/index.ts';
import type { Permissions } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';
import { commit } from './manager-access.ts';
import { checkServiceClaims } from './stack-claims.ts';
import { checkServiceLimits } from './stack-limits.ts';

/** An operator's writes commit one at a time, so that each check of the limits sees the previous write. The key is the stored user. */
const writeQueues = new WeakMap<object, Semaphore>();

/**
 * Commits the write that `decide` returns. As in `commit`, it runs again after a conflict, so the last write counts.
 *
 * @throws {RucheError} `access-denied` if an operator's write would exceed a limit of its stack.
 */
export async function commitWrite(
  ports: ApiPorts,
  exchange: Exchange,
  objectLabel: string,
  decide: (view: View, context: WriteContext) => Write,
): Promise<Write> {
  const { identity, signal } = exchange;
  const operator = identity?.permissions.isAdmin === false ? identity : undefined;
  let write: Write | undefined;
  const propose = () =>
    commit(ports.swarm, signal, objectLabel, (view, now) => {
      write = decide(view, { now, random: ports.random, apiMinor: exchange.apiMinor });
      if (operator !== undefined) checkLimits(view, operator.permissions, write);
      return write.transaction;
    });
  await (operator === undefined ? propose() : queueOf(operator.user).run(propose, signal));
  assert(write !== undefined, 'a committed write must have been decided');
  return write;
}

function checkLimits(view: View, permissions: Permissions, { transaction }: Write): void {
  for (const change of transaction.changes) {
    if (change.kind !== 'put' || change.table !== 'service') continue;
    checkServiceLimits(view, change.object);
    checkServiceClaims(view, permissions, change.object.Spec);
  }
}

function queueOf(user: object): Semaphore {
  const queue = writeQueues.get(user) ?? new Semaphore(1);
  writeQueues.set(user, queue);
  return queue;
}
