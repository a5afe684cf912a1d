/** Restarts, rotations and restores. A client submits one, and then follows it. */
import * as Type from 'typebox';
import { operationKinds } from '../model/index.ts';
import { flag, integer, list, named, oneOf, text } from './fields.ts';
import type { Operations } from './operation.ts';
import { deploymentStatusSchema, MAX_DEPLOYMENT_WAIT_MS } from './stacks.ts';
import { restorePlanSchema } from './volumes.ts';

const optional = Type.Optional;

/** The most services in one restart, and the most steps or snapshots of a step in one restore. */
const MAX_ITEMS = 1_000;

const operationStatusSchema = named('OperationStatus', {
  ID: integer(),
  Kind: oneOf(...operationKinds),
  Stacks: list(text(), 'The stacks that accept no deployment while it is in progress.'),
  Deployment: deploymentStatusSchema,
});
export type OperationStatus = Type.Static<typeof operationStatusSchema>;

const restartRequestSchema = Type.Object(
  {
    Services: Type.Array(text('a name or an ID'), { minItems: 1, maxItems: MAX_ITEMS }),
    Repeats: optional(flag('With `true`, a job or a service that has completed runs again.')),
    TimeoutSeconds: optional(
      Type.Integer({ minimum: 1, description: 'How long it may make no progress. The default is 300.' }),
    ),
    DryRun: optional(flag('With `true`, nothing changes.')),
  },
  { title: 'RestartRequest', additionalProperties: false },
);

const restartPlanSchema = named('RestartPlan', {
  Operation: optional(integer('A dry run has none.')),
  Restarts: list(
    Type.Object({ Name: text(), Trigger: optional(text('The dependency with `restart: true` that causes it.')) }),
    'In the order in which they run.',
  ),
});

const dataRestoreRequestSchema = Type.Object(
  {
    Steps: Type.Array(Type.Array(text('the ID of a snapshot'), { minItems: 1, maxItems: MAX_ITEMS }), {
      minItems: 1,
      maxItems: MAX_ITEMS,
      description: 'The snapshots of each step are restored together.',
    }),
    Node: optional(text('The node to restore to. By default, the data stays on its node.')),
    Stack: optional(text('Restores the data into this stack, instead of the original one.')),
    AcceptsDataLoss: optional(
      flag('Loads a dump although the volume that its service has left may have later writes.'),
    ),
    Confirmed: optional(flag('Required if a step has `NeedsConfirmation`.')),
    DryRun: optional(flag('With `true`, nothing changes.')),
  },
  { title: 'DataRestoreRequest', additionalProperties: false },
);

const dataRestorePlanSchema = named('DataRestorePlan', {
  Operation: optional(integer('A dry run has none.')),
  Steps: list(restorePlanSchema),
});

export const stackOperationEndpoints = {
  'POST /operations/restart': {
    id: 'startRestart',
    summary: 'Restart services one at a time, each after its dependencies',
    permission: ['operation', 'create'],
    request: restartRequestSchema,
    response: restartPlanSchema,
  },
  'POST /operations/restore': {
    id: 'startDataRestore',
    summary: 'Restore the data of a stack in several steps',
    permission: ['operation', 'create'],
    deadline: 'unbounded',
    request: dataRestoreRequestSchema,
    response: dataRestorePlanSchema,
  },
  'GET /operations': {
    id: 'listOperations',
    summary: 'List the restarts, rotations and restores in progress, oldest first',
    permission: ['operation', 'list'],
    query: {
      stack: text(
        'Lists only those of this stack. If none is in progress, the list has the one that ended last, unless the stack has been deployed since.',
      ),
    },
    response: list(operationStatusSchema),
  },
  'GET /operations/{id}': {
    id: 'getOperation',
    summary: 'Get the progress or the result of a restart, a rotation or a restore',
    permission: ['operation', 'read'],
    deadline: 'unbounded',
    query: {
      after: integer(
        `The \`Index\` of an earlier response. The request then waits up to ${MAX_DEPLOYMENT_WAIT_MS / 1_000} seconds for a change.`,
      ),
    },
    response: operationStatusSchema,
  },
  'POST /operations/{id}/cancel': {
    id: 'cancelOperation',
    summary: 'End an operation. A rotation is rolled back',
    permission: ['operation', 'update'],
    response: operationStatusSchema,
  },
} as const satisfies Operations;
