import { setTimeout as sleep } from 'node:timers/promises';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type EntryPointResponse, v1 } from '../../contract/index.ts';
import { describeStatus, isRegression, severityOf } from '../../model/index.ts';
import { printPlain } from '../output.ts';
import { retryDuringOutage } from '../polling.ts';

/** How long an application may need to respond as before after its tasks are stable, in milliseconds. */
const RECOVERY_MS = 30_000;
/** The pause between two requests to an application, in milliseconds. */
const RETRY_MS = 1_000;

/**
 * Describes the entry points that have failed with a change, and those that had already failed before it.
 *
 * @param isRepeat Whether the change had been made before. An earlier failure can then be its effect, so it counts too.
 */
export function compareResponses(
  before: readonly EntryPointResponse[],
  after: readonly EntryPointResponse[],
  isRepeat = false,
) {
  const regressions: string[] = [];
  const stillBroken: string[] = [];
  for (const { Service, Name, Address, Status } of before) {
    const current = after.find((each) => each.Service === Service && each.Name === Name);
    const response = current?.Status ?? current?.Error ?? 'no ready task could be examined';
    const problem = describeStatus(response);
    if (isRegression(Status, response))
      regressions.push(`${Service}: ${Address} worked before, and now fails: ${problem}`);
    else if (severityOf(response) === 2)
      (isRepeat ? regressions : stillBroken).push(`${Service}: ${Address} still fails: ${problem}`);
  }
  return { regressions, stillBroken };
}

/** Waits until all entry points respond as well as before, or until `RECOVERY_MS` has passed. Returns the last comparison. */
export async function waitForResponses(
  daemon: DaemonAddress,
  before: readonly EntryPointResponse[],
  isRepeat: boolean,
) {
  const names = [...new Set(before.map(({ Service }) => Service))];
  const read = (id: string) =>
    retryDuringOutage('update', () => fetchApi(daemon, v1('GET /services/{id}/responses', { id })));
  const deadline = performance.now() + RECOVERY_MS;
  for (let isFirst = true; ; isFirst = false) {
    const results = await Promise.all(names.map(read));
    const after = results.flatMap(({ Responses }) => Responses);
    const comparison = compareResponses(before, after, isRepeat);
    const [regression] = comparison.regressions;
    if (regression === undefined || performance.now() >= deadline) return comparison;
    if (isFirst) printPlain(`Waiting up to ${RECOVERY_MS / 1_000} s for a recovery. ${regression}`);
    await sleep(RETRY_MS);
  }
}
