import Value from 'typebox/value';
import type { Random } from '../../../src/base/index.ts';
import { type Fault, faultSchema } from '../plan/fault.ts';
import type { FaultFamily, Plan, ScenarioEvent } from '../plan/plan.ts';
import { pick, randomBetween, randomStream, withProbability } from '../virtual/index.ts';

/** Fault schemas by kind. Checking each generated fault against the whole union was slower than generating it. */
const schemas = new Map<string, (typeof faultSchema.anyOf)[number]>(
  faultSchema.anyOf.map((schema) => [schema.properties.kind.const, schema]),
);

/** Random stream labels that differ from the fault kind. Changing a label changes the run that each seed replays. */
const streamLabels: Readonly<Record<string, string>> = {
  managerPartition: 'unheard',
  duplicate: 'double',
  delay: 'late',
  disconnect: 'cut',
  engineDropsEvents: 'engineMute',
  reduceResources: 'shrink',
};
interface Hosts {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
}

/** Generates the fault events of a plan. Each fault family uses its own random stream. */
export function drawFaults(plan: Plan, hosts: Hosts, seed: number): ScenarioEvent[] {
  return plan.faults.flatMap((family, index) => {
    const random = randomStream(seed, `faults ${index} ${streamLabels[family.kind] ?? family.kind}`);
    const events: ScenarioEvent[] = [];
    for (
      let atMs = nextFaultTime(0, family, random);
      atMs < plan.faultPhaseMs;
      atMs = nextFaultTime(atMs, family, random)
    )
      events.push({ atMs, fault: drawFault(family, hosts, random) });
    return events;
  });
}

/**
 * Validates the fault families of a plan.
 *
 * @throws {Error} If a family has an unknown kind or invalid parameters.
 */
export function checkFaults({ faults }: Plan): void {
  for (const family of faults) drawFault(family, { managers: [], workers: [] }, randomStream(0, 'check'));
}

function nextFaultTime(afterMs: number, { everyMs }: FaultFamily, random: Random): number {
  return afterMs + 1 + random.below(2 * everyMs);
}

/** Picks the other side of a partition between managers. Falls back to `node` itself if it is the only manager. */
function drawPartitionPeer(managers: readonly string[], node: string, random: Random) {
  const by = pick(
    random,
    managers.filter((name) => name !== node),
  );
  return { by: by ?? node, isBidirectional: withProbability(random, 0.5) };
}

function candidateTargets(on: FaultFamily['on'], hosts: Hosts): readonly string[] {
  if (on === 'leader' || on === 'quorum' || on === 'allWorkers') return [on];
  return on === 'any' ? [...hosts.managers, ...hosts.workers] : hosts[on];
}

function drawFault(family: FaultFamily, hosts: Hosts, random: Random): Fault {
  const { kind, on, forMs, byMs, count, fraction, operations, points } = family;
  const node = pick(random, candidateTargets(on, hosts)) ?? 'manager1';
  const drawn = {
    kind,
    node,
    ...(forMs === undefined ? {} : { forMs: randomBetween(random, forMs) }),
    ...(byMs === undefined ? {} : { byMs: randomBetween(random, byMs) }),
    ...(count === undefined ? {} : { count: randomBetween(random, count) }),
    ...(fraction === undefined ? {} : { fraction }),
    ...(points === undefined ? {} : { point: pick(random, points), isAfter: withProbability(random, 0.5) }),
    ...(kind === 'managerPartition' ? drawPartitionPeer(hosts.managers, node, random) : {}),
    ...(operations === undefined
      ? {}
      : { operation: pick(random, operations), isOutage: withProbability(random, 0.7) }),
  };
  const schema = schemas.get(kind);
  if (schema === undefined)
    throw new Error(`unknown fault kind ${kind}; available kinds: ${[...schemas.keys()].join(', ')}`);
  if (Value.Check(schema, drawn)) return drawn;
  const [first] = Value.Errors(schema, drawn);
  throw new Error(`invalid parameters for fault kind ${kind} in the plan: ${first?.message ?? 'unknown'}`);
}
