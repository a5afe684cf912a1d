/** A user who panics: during and after each outage, they try commands at random, and confirm everything. */
import type { Random } from '../../../src/base/index.ts';
import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import { pick, randomBetween, randomStream, withProbability } from '../virtual/index.ts';
import { DATA_STACK, deploymentWith, LEDGER } from './data.ts';

type Action = Omit<ScenarioEvent, 'atMs'>;

/** Each episode begins with a calm period, in which the database and its standby recover from the previous one. */
const QUIET_MS = 90_000;
const PANIC_MS = 130_000;
const ADVICE_INTERVAL_MS = 15_000;
/** Some problems appear only at the next check of a node, after the faults have ended. */
const ADVICE_AFTER_FAULTS_MS = 200_000;
const VOLUME = `${LEDGER}1`;

/** Generates the outages of a database with a standby, and the commands of its user. */
export function generatePanics({ workload, faultPhaseMs }: SizedPlan, workers: readonly string[], seed: number) {
  if (!workload.panics) return [];
  const random = randomStream(seed, 'panics');
  const amnesia = randomStream(seed, 'amnesia');
  const failsOver = withProbability(random, 0.5);
  const deployment = { stack: deploymentWith({ hasStandby: true, failsOver, isOnWorkers: true }) };
  const backup: Action = { data: { kind: 'backup', host: '', slot: 1 } };
  // The first data action sets the repository.
  const events: ScenarioEvent[] = [{ atMs: 200, ...backup }];

  for (let startMs = 500; startMs + QUIET_MS + PANIC_MS <= faultPhaseMs + 500; startMs += QUIET_MS + PANIC_MS) {
    const outageMs = startMs + QUIET_MS;
    events.push(
      ...adviceBetween(startMs, outageMs),
      ...[startMs, startMs + 30_000].map((atMs) => ({ atMs, ...deployment })),
      { atMs: outageMs - 30_000, ...backup },
      { atMs: outageMs - randomBetween(random, [5_000, 60_000]), fault: { kind: 'diskImage', node: 'allWorkers' } },
      ...drawOutage(outageMs, random),
      ...drawAmnesia(outageMs, amnesia),
    );
    // A user who tries little leaves more of the cluster's own reactions to be seen.
    const maxPauseMs = pick(random, [12_000, 30_000, 90_000]) ?? 0;
    for (let atMs = outageMs; atMs < outageMs + PANIC_MS; atMs += randomBetween(random, [1_000, maxPauseMs]))
      events.push({ atMs, ...drawReaction(deployment, workers, random) });
  }
  return [...events, ...adviceBetween(faultPhaseMs, faultPhaseMs + ADVICE_AFTER_FAULTS_MS)];
}

function adviceBetween(fromMs: number, untilMs: number): ScenarioEvent[] {
  const length = Math.floor((untilMs - fromMs) / ADVICE_INTERVAL_MS);
  return Array.from({ length }, (_, at) => ({ atMs: fromMs + at * ADVICE_INTERVAL_MS, command: 'status' }));
}

/** The primary fails in most outages. Sometimes its standby or the leader fails too. */
function drawOutage(atMs: number, random: Random): ScenarioEvent[] {
  const drawFault = (node: string, delayMs: number): ScenarioEvent => {
    const kinds = node === 'leader' ? (['powerLoss'] as const) : (['powerLoss', 'partition', 'olderDisk'] as const);
    const forMs = randomBetween(random, [5_000, PANIC_MS - delayMs]);
    return { atMs: atMs + delayMs, fault: { kind: pick(random, kinds) ?? 'powerLoss', node, forMs } };
  };
  const first = drawFault(withProbability(random, 0.85) ? 'primary' : 'standby', 0);
  const second = pick(random, ['standby', 'primary', 'leader', undefined, undefined]);
  return second === undefined ? [first] : [first, drawFault(second, randomBetween(random, [1_000, 90_000]))];
}

/** In some outages, a host with data joins again as a new node, or the cluster returns to its state from before the outage. */
function drawAmnesia(outageMs: number, random: Random): ScenarioEvent[] {
  const atMs = outageMs + randomBetween(random, [1_000, PANIC_MS - 30_000]);
  const forMs = randomBetween(random, [5_000, 25_000]);
  const node = pick(random, ['primary', 'standby']) ?? 'primary';
  const choices: ScenarioEvent[][] = [
    [
      { atMs: outageMs - randomBetween(random, [1_000, 60_000]), fault: { kind: 'backup', node: 'leader' } },
      { atMs, fault: { kind: 'restore', node: 'leader', forMs } },
    ],
    [{ atMs, fault: { kind: 'rejoin', node, after: withProbability(random, 0.5) ? 'leave' : 'reboot', forMs } }],
  ];
  return withProbability(random, 0.4) ? (pick(random, choices) ?? []) : [];
}

function drawReaction(deployment: Action, workers: readonly string[], random: Random): Action {
  const host = pick(random, ['primary', 'standby', 'standby', pick(random, workers) ?? '']) ?? '';
  const node = pick(random, workers) ?? '';
  const stack = DATA_STACK;
  const dataKinds = ['restore', 'restore', 'load', 'rewind', 'import', 'move', 'prune', 'backup', 'snapshot'] as const;
  const commands = [
    'status',
    'status',
    `volume move ${stack}_db standby --accept-data-loss`,
    `volume move ${VOLUME} standby --accept-data-loss`,
    `volume reset ${VOLUME}`,
    `volume reset ${VOLUME} --to ${host}`,
    `volume rm ${VOLUME} --node ${host}`,
    `volume rm ${VOLUME} --purge`,
    `volume cancel${withProbability(random, 0.5) ? ' --force' : ''}`,
    `node replace primary${withProbability(random, 0.5) ? ' --force' : ''}`,
    `stack rm ${stack} --volumes`,
    `stack rm ${stack} --volumes`,
    `restore ${stack} --from-trash`,
    `restore ${stack} --from-trash`,
  ];
  const reactions: Action[] = [
    ...commands.map((command) => ({ command })),
    ...dataKinds.map((kind) => ({ data: { kind, host, slot: 1 } })),
    deployment,
    deployment,
    { stack: deploymentWith({ key: 'postgres', hasStandby: true, isOnWorkers: true }) },
    { stack: deploymentWith({ hasSnapshots: withProbability(random, 0.5), isOnWorkers: true }) },
    { stack: { kind: 'remove', stack } },
    { stack: { kind: 'remove', stack } },
    { stack: { kind: 'rollback', stack, withData: withProbability(random, 0.5) } },
    { stack: { kind: 'cancel', stack } },
    { request: { kind: 'availability', node, to: withProbability(random, 0.5) ? 'drain' : 'active' } },
    ...(withProbability(random, 0.3) ? [{ request: { kind: 'removeNode', node, rejoinAs: 'worker' } } as const] : []),
  ];
  return pick(random, reactions) ?? deployment;
}
