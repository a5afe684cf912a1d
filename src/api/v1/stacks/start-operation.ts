import { assert, type Instant } from '../../../base/index.ts';
import {
  examineServices,
  type OperationRequest,
  planBaselineExamination,
  submitOperation,
} from '../../../control/index.ts';
import type { View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { userOf } from './submit.ts';

/**
 * Stores an operation, and returns its number. The response does not wait for the operation.
 *
 * @param plan Plans and authorizes the operation. It is called again for the commit, and after each conflict. It returns
 *   a number instead if that operation is already doing the work.
 */
export async function startOperation(
  { swarm, random, examiner }: ApiPorts,
  exchange: Exchange,
  plan: (view: View, now: Instant) => OperationRequest | number,
  timeoutSeconds?: number,
): Promise<number> {
  const { signal } = exchange;
  const inputs = { random, user: userOf(exchange), timeoutMs: timeoutSeconds && timeoutSeconds * 1_000 };
  const view = await consistentView(swarm, signal);
  const now = requireManager(swarm).storeNow();
  const draft = plan(view, now);
  if (typeof draft === 'number') return draft;
  // Only an authorized operation sends requests to the tasks.
  const queries = planBaselineExamination(view, submitOperation(view, draft, { ...inputs, now }).changes);
  const running = examiner && (await examineServices(queries, (...call) => examiner.examineNode(...call), signal));

  let number: number | undefined;
  await commit(swarm, signal, 'the operation', (latest, now) => {
    const request = plan(latest, now);
    const submission =
      typeof request === 'number'
        ? { number: request, transaction: { preconditions: [], changes: [] } }
        : submitOperation(latest, request, { ...inputs, running, now });
    number = submission.number;
    return submission.transaction;
  });
  assert(number !== undefined, 'a committed operation must have been decided');
  return number;
}
