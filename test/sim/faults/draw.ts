import Value from 'typebox/value';
import type { Random } from '../../../src/base/index.ts';
import { type Fault, faultSchema } from '../plan/fault.ts';
import type { FaultFamily, Plan, ScenarioEvent } from '../plan/plan.ts';
import { between, happens, pick, streamOf } from '../virtual/index.ts';

/** By kind: to try all of them for each drawn fault took longer than to draw it. */
const schemas = new Map<string, (typeof faultSchema.anyOf)[number]>(
  faultSchema.anyOf.map((schema) => [schema.properties.kind.const, schema]),
);

interface Hosts {
  readonly managers: readonly string[];
  readonly workers: readonly string[];
}

/** The faults of a plan's families, each family by a stream of chance of its own. */
export function drawFaults(plan: Plan, hosts: Hosts, seed: number): ScenarioEvent[] {
  return plan.faults.flatMap((family, at) => {
    const random = streamOf(seed, `faults ${at} ${family.kind}`);
    const events: ScenarioEvent[] = [];
    for (let atMs = nextAt(0, family, random); atMs < plan.turmoilMs; atMs = nextAt(atMs, family, random))
      events.push({ atMs, fault: drawFault(family, hosts, random) });
    return events;
  });
}

/** Throws an `Error` that names a family whose faults can't be drawn. */
export function checkFaults({ faults }: Plan): void {
  for (const family of faults) drawFault(family, { managers: [], workers: [] }, streamOf(0, 'check'));
}

function nextAt(afterMs: number, { everyMs }: FaultFamily, random: Random): number {
  return afterMs + 1 + random.below(2 * everyMs);
}

/** Another manager than the one that is not heard, if there is one. */
function drawDeaf(managers: readonly string[], node: string, random: Random) {
  const by = pick(
    random,
    managers.filter((name) => name !== node),
  );
  return { by: by ?? node, areBothDeaf: happens(random, 0.5) };
}

function candidatesOf(on: FaultFamily['on'], hosts: Hosts): readonly string[] {
  if (on === 'leader' || on === 'majority' || on === 'allWorkers') return [on];
  return on === 'any' ? [...hosts.managers, ...hosts.workers] : hosts[on];
}

function drawFault(family: FaultFamily, hosts: Hosts, random: Random): Fault {
  const { kind, on, forMs, byMs, count, share, operations, points } = family;
  const node = pick(random, candidatesOf(on, hosts)) ?? 'manager1';
  const drawn = {
    kind,
    node,
    ...(forMs === undefined ? {} : { forMs: between(random, forMs) }),
    ...(byMs === undefined ? {} : { byMs: between(random, byMs) }),
    ...(count === undefined ? {} : { count: between(random, count) }),
    ...(share === undefined ? {} : { share }),
    ...(points === undefined ? {} : { point: pick(random, points), isAfter: happens(random, 0.5) }),
    ...(kind === 'unheard' ? drawDeaf(hosts.managers, node, random) : {}),
    ...(operations === undefined ? {} : { operation: pick(random, operations), isOutage: happens(random, 0.7) }),
  };
  const schema = schemas.get(kind);
  if (schema === undefined) throw new Error(`no fault is called ${kind}; there are ${[...schemas.keys()].join(', ')}`);
  if (Value.Check(schema, drawn)) return drawn;
  const [first] = Value.Errors(schema, drawn);
  throw new Error(`the plan's faults of kind ${kind} lack what they need: ${first?.message ?? 'unknown'}`);
}
