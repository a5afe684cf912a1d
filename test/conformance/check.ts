import type { Difference } from './difference.ts';
import { differences } from './differences.ts';
import { judge, type Verdict } from './judge.ts';
import { play, type SecondNode } from './player.ts';

/** The groups that wait for nothing to happen: three quarters of the calls in a second. */
export const fastGroups = [
  'noswarm',
  'protocol',
  'init',
  'swarm',
  'nodes',
  'secrets',
  'configs',
  'networks',
  'service-create',
  'service-list',
] as const;

/** All groups of the recording but the one of two nodes, which has a test of its own. */
export const builtGroups = [...fastGroups, 'service-update', 'tasks', 'service-delete', 'events', 'leave'] as const;

/** States that never come here, or that nothing asked of later depends on: a network has its subnet when its creation is answered. */
const skippedWaits = ['docker_gwbridge', 'network allocated (may never be)', 'tasks of onnet gone'];

/** A monitor period of five seconds and a roll-out fit into this; nothing that is built takes longer. */
const WAIT_LIMIT_MS = 12_000;

const RUN_LIMIT_MS = 170_000;

export const asExpected: Verdict = { unexpected: [], agreeAfterAll: [], unused: [] };

/**
 * Plays groups against a socket, which must be that of a node in no swarm, and says what is not as expected; `more` are differences
 * of this server alone, `two` what the group of two nodes needs. Rejects when the player fails or fewer calls were played than the groups have.
 */
export async function checkAnswers(
  socket: string,
  groups: readonly string[],
  more: readonly Difference[] = [],
  two: { readonly second?: SecondNode; readonly skippedWaits?: readonly string[] } = {},
): Promise<Verdict> {
  const run = await play({
    socket,
    groups,
    waitLimitMs: WAIT_LIMIT_MS,
    skippedWaits: [...skippedWaits, ...(two.skippedWaits ?? [])],
    timeoutMs: RUN_LIMIT_MS,
    ...(two.second !== undefined && { second: two.second }),
  });
  const played = new Set(run.played.map((call) => call.group));
  const missing = groups.filter((group) => !played.has(group));
  if (missing.length > 0) throw new Error(`the player played nothing of ${missing.join(', ')}`);
  return judge(run, [...differences, ...more], groups);
}
