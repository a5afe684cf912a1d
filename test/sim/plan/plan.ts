import Type, { type Static } from 'typebox';
import Value from 'typebox/value';
import { messageOf } from '../../../src/base/index.ts';
import { engineOperations, faultSchema, syncPoints } from './fault.ts';
import { requestSchema } from './request.ts';

const range = Type.Tuple([Type.Integer(), Type.Integer()], { description: 'from … to, both included' });

/** A number, or a range from which each seed draws its own. */
function size(maximum: number) {
  const number = Type.Integer({ minimum: 0, maximum });
  return Type.Union([number, Type.Tuple([number, number])]);
}

/** Faults of one kind that chance places: one about every `everyMs`, with what varies drawn from ranges. */
const familySchema = Type.Object(
  {
    kind: Type.String(),
    everyMs: Type.Integer({ minimum: 1 }),
    /** One of these, or `allWorkers`. `leader`, and `majority` of the managers with the leader among them: those that are it when it happens. */
    on: Type.Enum(['any', 'managers', 'workers', 'allWorkers', 'leader', 'majority'] as const),
    forMs: Type.Optional(range),
    byMs: Type.Optional(range),
    count: Type.Optional(range),
    share: Type.Optional(Type.Number({ minimum: 0, maximum: 1 })),
    points: Type.Optional(Type.Array(Type.Enum(syncPoints))),
    operations: Type.Optional(Type.Array(Type.Enum(engineOperations))),
  },
  { additionalProperties: false },
);

/** A part of a plan's trouble, for one run. */
const mixSchema = Type.Object(
  {
    /** How many of the plan's families of faults the seed draws; all without it. */
    families: Type.Optional(Type.Integer({ minimum: 0 })),
    /** How much more often than the plan says those faults come, and requests. */
    faultRate: Type.Number({ exclusiveMinimum: 0 }),
    requestRate: Type.Number({ exclusiveMinimum: 0 }),
  },
  { additionalProperties: false },
);

const eventSchema = Type.Object(
  {
    atMs: Type.Integer({ minimum: 0, description: 'ms of virtual time after the cluster has begun' }),
    fault: Type.Optional(faultSchema),
    request: Type.Optional(requestSchema),
  },
  { additionalProperties: false },
);

/** What a plan file holds: the cluster, what chance does to it, and events that are fixed. */
export const planSchema = Type.Object(
  {
    version: Type.Literal(1),
    name: Type.String(),
    cluster: Type.Object(
      {
        managers: Type.Integer({ minimum: 1, maximum: 7 }),
        workers: size(10_000),
        /** Workers join one by one, over this time; without it all are nodes from the beginning. */
        joinWithinMs: Type.Optional(Type.Integer({ minimum: 0 })),
        heartbeatMs: Type.Integer({ minimum: 1 }),
        /** Log entries between two snapshots. */
        snapshotEntries: Type.Integer({ minimum: 1 }),
        historyLimit: Type.Integer(),
      },
      { additionalProperties: false },
    ),
    /** How long faults and requests go on, ms; `--minutes` sets another. */
    turmoilMs: Type.Integer({ minimum: 0 }),
    /** By when after it the cluster has come to what its specs say, ms. */
    settleMs: Type.Integer({ minimum: 1 }),
    workload: Type.Object(
      {
        everyMs: Type.Integer({ minimum: 1 }),
        services: size(10_000),
        /** A node gets another role, or is removed and joins again, about so often. */
        membersEveryMs: Type.Optional(Type.Integer({ minimum: 1 })),
      },
      { additionalProperties: false },
    ),
    faults: Type.Array(familySchema),
    /** Seeds play these in turn; without any, each has all faults at their own rates. */
    mixes: Type.Optional(Type.Array(mixSchema)),
    events: Type.Array(eventSchema),
  },
  { additionalProperties: false },
);

export type Plan = Static<typeof planSchema>;
/** A plan whose sizes a seed has drawn. */
export type SizedPlan = Plan & {
  readonly cluster: { readonly workers: number };
  readonly workload: { readonly services: number };
};
export type FaultFamily = Static<typeof familySchema>;
export type ScenarioEvent = Static<typeof eventSchema>;

/** Reads a plan file; throws an `Error` that names the first thing wrong with it. */
export function parsePlan(text: string): Plan {
  let read: unknown;
  try {
    read = JSON.parse(text);
  } catch (cause) {
    throw new Error(`the plan is not JSON: ${messageOf(cause)}`, { cause });
  }
  if (Value.Check(planSchema, read)) return read;
  const [first] = Value.Errors(planSchema, read);
  throw new Error(`the plan is wrong at ${first?.instancePath || 'its top'}: ${first?.message ?? 'unknown'}`);
}
