import Type, { type Static } from 'typebox';
import Value from 'typebox/value';
import { messageOf } from '../../../src/base/index.ts';
import { engineOperations, faultSchema, syncPoints } from './fault.ts';
import { dataActionSchema, requestSchema, stackActionSchema } from './request.ts';

const range = Type.Tuple([Type.Integer(), Type.Integer()], { description: 'inclusive range [min, max]' });

/** Schema for a fixed number, or for a range from which each seed picks a value. */
function size(maximum: number) {
  const number = Type.Integer({ minimum: 0, maximum });
  return Type.Union([number, Type.Tuple([number, number])]);
}

/**
 * Randomly generated faults of one kind. One occurs every `everyMs` on average, with parameters picked from the given
 * ranges.
 */
const familySchema = Type.Object(
  {
    kind: Type.String(),
    everyMs: Type.Integer({ minimum: 1 }),
    /**
     * Selects the target: one random host of the group, or every worker for `allWorkers`. `leader` and `quorum` (which
     * includes the leader) are resolved when the fault is injected.
     */
    on: Type.Enum(['any', 'managers', 'workers', 'allWorkers', 'leader', 'quorum'] as const),
    forMs: Type.Optional(range),
    byMs: Type.Optional(range),
    count: Type.Optional(range),
    fraction: Type.Optional(Type.Number({ minimum: 0, maximum: 1 })),
    points: Type.Optional(Type.Array(Type.Enum(syncPoints))),
    operations: Type.Optional(Type.Array(Type.Enum(engineOperations))),
  },
  { additionalProperties: false },
);

/** Selects the subset of a plan's faults that one run uses. */
const mixSchema = Type.Object(
  {
    /** Number of fault families that the seed selects. Defaults to all. */
    families: Type.Optional(Type.Integer({ minimum: 0 })),
    /** Multipliers for the plan's fault and request frequencies. */
    faultRate: Type.Number({ exclusiveMinimum: 0 }),
    requestRate: Type.Number({ exclusiveMinimum: 0 }),
  },
  { additionalProperties: false },
);

const eventSchema = Type.Object(
  {
    atMs: Type.Integer({ minimum: 0, description: 'virtual time since the cluster started, in milliseconds' }),
    fault: Type.Optional(faultSchema),
    request: Type.Optional(requestSchema),
    stack: Type.Optional(stackActionSchema),
    data: Type.Optional(dataActionSchema),
    command: Type.Optional(Type.String({ description: 'a command of the CLI that `workload/commands.ts` supports' })),
  },
  { additionalProperties: false },
);

/** Schema of a plan file: the cluster, the random faults and requests, and the fixed events. */
export const planSchema = Type.Object(
  {
    version: Type.Literal(1),
    name: Type.String(),
    cluster: Type.Object(
      {
        managers: Type.Integer({ minimum: 1, maximum: 7 }),
        workers: size(10_000),
        /** Workers join one at a time over this period. By default, all workers are members from the start. */
        joinWithinMs: Type.Optional(Type.Integer({ minimum: 0 })),
        heartbeatMs: Type.Integer({ minimum: 1 }),
        /** Lets a few nodes lengthen the default heartbeat period as much as thousands do. See `workerHeartbeatPeriodMs`. */
        heartbeatMsPerNode: Type.Optional(Type.Integer({ minimum: 1 })),
        /** Number of Raft log entries between snapshots. */
        snapshotEntries: Type.Integer({ minimum: 1 }),
        /** Number of entries that managers keep after a snapshot. By default they keep few, so that snapshots are sent. */
        slowFollowerEntries: Type.Optional(Type.Integer({ minimum: 1 })),
        historyLimit: Type.Integer(),
      },
      { additionalProperties: false },
    ),
    /** Duration of the phase with faults and requests, in milliseconds. `--minutes` overrides it. */
    faultPhaseMs: Type.Integer({ minimum: 0 }),
    /** Time allowed for the cluster to converge after the fault phase, in milliseconds. */
    settleMs: Type.Integer({ minimum: 1 }),
    workload: Type.Object(
      {
        everyMs: Type.Integer({ minimum: 1 }),
        services: size(10_000),
        /** Average interval between membership changes (a role change, or a removal and rejoin). */
        membershipEveryMs: Type.Optional(Type.Integer({ minimum: 1 })),
        /** Whether jobs have schedules, and replicated services are autoscaled. */
        hasAutomation: Type.Optional(Type.Boolean()),
        /** Average interval between deployments, rollbacks and removals of stacks. */
        stackEveryMs: Type.Optional(Type.Integer({ minimum: 1 })),
        /** Average interval between the operations on a stack with required data. */
        dataEveryMs: Type.Optional(Type.Integer({ minimum: 1 })),
        /** Whether that stack usually has snapshots, and releases that crash. */
        hasSnapshots: Type.Optional(Type.Boolean()),
        /** Whether its services with snapshots usually have a standby too. */
        hasStandby: Type.Optional(Type.Boolean()),
        /** Whether its services with snapshots have a continuous backup. */
        isContinuous: Type.Optional(Type.Boolean()),
        /** Whether those services have leases, so that they fail over by themselves. */
        failsOver: Type.Optional(Type.Boolean()),
        /** Whether that stack has only one service, with a standby and `order: start-first`. */
        startsFirst: Type.Optional(Type.Boolean()),
        /** Whether a database with a standby has outages, in which its user tries commands at random. */
        panics: Type.Optional(Type.Boolean()),
        /** Whether a database with a standby has outages of its nodes and their pools, one at a time, and no user intervenes. */
        hasOutages: Type.Optional(Type.Boolean()),
        /** Whether replicated services prefer to run with, or apart from, each other. */
        hasAffinity: Type.Optional(Type.Boolean()),
        /** Whether replicated services have the label `ruche.unreachable.action=stop`. */
        isExclusive: Type.Optional(Type.Boolean()),
        /** Whether replicated services have one replica with a network volume, and no label that fences them. */
        hasNetworkVolumes: Type.Optional(Type.Boolean()),
        /** Whether replicated services have an availability budget, and some of them a primary. */
        hasBudgets: Type.Optional(Type.Boolean()),
        /** Whether services replace one task, and then the others together. */
        hasOneThenAllUpdates: Type.Optional(Type.Boolean()),
      },
      { additionalProperties: false },
    ),
    faults: Type.Array(familySchema),
    /**
     * Consecutive seeds cycle through these mixes. Without mixes, every run uses all faults at their configured rates.
     */
    mixes: Type.Optional(Type.Array(mixSchema)),
    events: Type.Array(eventSchema),
  },
  { additionalProperties: false },
);

export type Plan = Static<typeof planSchema>;
/** A plan whose size ranges have been resolved to numbers. */
export type SizedPlan = Plan & {
  readonly cluster: { readonly workers: number };
  readonly workload: { readonly services: number };
};
export type FaultFamily = Static<typeof familySchema>;
export type ScenarioEvent = Static<typeof eventSchema>;

/**
 * Parses and validates a plan file.
 *
 * @throws An `Error` that describes the first problem found.
 */
export function parsePlan(text: string): Plan {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    throw new Error(`plan is not valid JSON: ${messageOf(cause)}`, { cause });
  }
  if (Value.Check(planSchema, parsed)) return parsed;
  const [first] = Value.Errors(planSchema, parsed);
  throw new Error(`invalid plan at ${first?.instancePath || 'the top level'}: ${first?.message ?? 'unknown'}`);
}
