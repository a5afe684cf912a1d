import { assert, Semaphore } from '../../base/index.ts';
import { isPreview, stackOf, type Write, type WriteContext } from '../../control/index.ts';
import type { Permissions } from '../../model/index.ts';
import type { Change, View } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import { commit } from '../manager/manager-access.ts';
import { checkServiceClaims } from '../manager/stack-claims.ts';
import { checkServiceLimits } from '../manager/stack-limits.ts';
import type { ApiPorts } from '../ports.ts';
import { checkPreviewRights, isScaleDown } from './preview-rules.ts';

/** An operator's writes commit one at a time, so that each check of the limits sees the previous write. The key is the stored user. */
const writeQueues = new WeakMap<object, Semaphore>();

/**
 * Commits the write that `decide` returns. As in `commit`, it runs again after a conflict, so the last write counts.
 *
 * @throws {RucheError} `access-denied` if an operator's write would exceed a limit of its stack, or if any write would
 *   exceed the rights of a preview.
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
      for (const change of write.transaction.changes) checkPreviewChange(view, change);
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

function checkPreviewChange(view: View, change: Change): void {
  if (change.kind !== 'put') return;
  if (change.table === 'service') {
    const { ID, Spec } = change.object;
    const stack = stackOf({ Spec }) ?? '';
    const current = view.get('service', ID)?.Spec;
    const needsRights = isPreview(view, stack) && (current === undefined || !isScaleDown(current, Spec));
    if (needsRights) checkPreviewRights(view, stack, { services: [Spec] });
  } else if (change.table === 'network') {
    checkPreviewRights(view, stackOf(change.object) ?? '', { networks: [change.object.Spec] });
  } else if (change.table === 'secret' || change.table === 'config') {
    checkPreviewRights(view, stackOf(change.object) ?? '', { payloads: [change.object.Spec] });
  }
}

function queueOf(user: object): Semaphore {
  const queue = writeQueues.get(user) ?? new Semaphore(1);
  writeQueues.set(user, queue);
  return queue;
}
