import { TEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../support/timing.ts';
import type { Difference } from './difference.ts';
import { differences } from './differences.ts';
import { evaluateRun, type Verdict } from './evaluate-run.ts';
import { replay, type SecondNode } from './player.ts';

/** Groups that do not wait for state changes. They cover three quarters of the calls and run in about a second. */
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

/** All recorded groups except `two-nodes`, which has its own test. */
export const singleNodeGroups = [
  ...fastGroups,
  'service-update',
  'tasks',
  'service-delete',
  'events',
  'leave',
] as const;

/**
 * Waits for states that never occur in Ruche or that no later call depends on. For example, a network already has its
 * subnet when the create request returns.
 */
const skippedWaits = ['docker_gwbridge', 'network allocated (may never be)', 'tasks of onnet gone'];

/** Long enough for a 5 s monitor period plus a rollout, the slowest supported operation. */
const WAIT_LIMIT_MS = 12_000;

/** Ends a hanging player before the test's own deadline, so that the error has its output. */
const RUN_LIMIT_MS = TEST_TIMEOUT_MS - WAIT_TIMEOUT_MS;

export const cleanVerdict: Verdict = { unexpected: [], stale: [], unused: [] };

/**
 * Replays the recorded groups against a node that is not in a swarm and reports unexpected results. Rejects if the
 * player fails or a group has no replayed calls.
 *
 * @param extraDifferences Differences that apply only to this server.
 * @param twoNodeOptions Options for the `two-nodes` group.
 */
export async function checkResponses(
  socket: string,
  groups: readonly string[],
  extraDifferences: readonly Difference[] = [],
  twoNodeOptions: { readonly second?: SecondNode; readonly skippedWaits?: readonly string[] } = {},
): Promise<Verdict> {
  const run = await replay({
    socket,
    groups,
    waitLimitMs: WAIT_LIMIT_MS,
    skippedWaits: [...skippedWaits, ...(twoNodeOptions.skippedWaits ?? [])],
    timeoutMs: RUN_LIMIT_MS,
    ...(twoNodeOptions.second !== undefined && { second: twoNodeOptions.second }),
  });
  const replayedGroups = new Set(run.calls.map((call) => call.group));
  const missing = groups.filter((group) => !replayedGroups.has(group));
  if (missing.length > 0) throw new Error(`the player replayed no calls for these groups: ${missing.join(', ')}`);
  return evaluateRun(run, [...differences, ...extraDifferences], groups);
}
