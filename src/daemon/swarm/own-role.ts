import type { Clock } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';

/** For the leader's answer, ms: time for an election. One that the others went on without gets none. */
const ANSWER_MS = 2_500;

/**
 * Whether the cluster counts on this node's log as of now, by the word of a majority. False where none answers: that is what a manager
 * hears who was demoted while it was away.
 */
export async function isConfirmedManager(
  manager: Pick<Manager, 'readBarrier' | 'view'>,
  nodeId: NodeId,
  clock: Pick<Clock, 'after'>,
): Promise<boolean> {
  const answered = Promise.withResolvers<boolean>();
  const cancel = clock.after(ANSWER_MS, () => answered.resolve(false));
  manager.readBarrier().then(
    () => answered.resolve(manager.view().get('node', nodeId)?.Internal.Role === 'manager'),
    () => answered.resolve(false),
  );
  return await answered.promise.finally(cancel);
}
