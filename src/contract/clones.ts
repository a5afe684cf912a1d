import * as Type from 'typebox';
import {
  CLONE_LEASE_MS,
  clonePurposes,
  cloneStageKinds,
  cloneStates,
  MAX_OPERATION_VOLUMES,
  stackRequestSchema,
} from '../model/index.ts';
import { flag, integer, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = Type.Optional;

const cloneResultSchema = named('CloneResult', {
  Service: text(),
  Kind: oneOf('job', 'service', 'check'),
  Stage: oneOf(...cloneStageKinds),
  DurationMs: optional(integer()),
  Failure: optional(text('Absent after a success.')),
  Output: list(text(), 'The last lines of the output of a check, or of the log of what has failed.'),
});

export const cloneSchema = named('Clone', {
  Name: text('The name of the temporary stack.'),
  Stack: text('The stack that it is a copy of.'),
  Purpose: oneOf(...clonePurposes),
  Service: optional(text('The service of the temporary stack in which to run a command, once the state is `open`.')),
  User: optional(text('Absent for a scheduled drill, and if the request came through a socket.')),
  Index: integer('Changes with every step. Pass it as `after` to wait for the next one.'),
  State: oneOf(...cloneStates),
  Message: optional(text('Why it has not passed.')),
  Progress: optional(text('What it is waiting for.')),
  StartedAt: time(),
  EndedAt: optional(time()),
  DurationMs: optional(integer('Set once it has ended.')),
  Snapshots: list(
    named('CloneSnapshot', {
      ID: text(),
      Kind: oneOf('files', 'dump'),
      Name: text('The volume, or the service that wrote a dump.'),
      Time: time(),
      IsBackup: flag(),
      Description: text(),
    }),
    'Where its data comes from.',
  ),
  Notes: list(text()),
  Results: list(cloneResultSchema),
});
export type CloneInfo = Type.Static<typeof cloneSchema>;

const openRequestSchema = Type.Object(
  {
    Service: Type.String({ maxLength: 63, description: 'the name of a service' }),
    At: optional(Type.String({ maxLength: 64, description: 'a time in RFC 3339 format' })),
    FromTrash: optional(flag('Opens what was removed, replaced or left behind last, or first after `At`.')),
    Snapshots: optional(
      Type.Array(Type.String({ maxLength: 64 }), {
        maxItems: MAX_OPERATION_VOLUMES,
        description: `up to ${MAX_OPERATION_VOLUMES} IDs of snapshots, or their prefixes`,
      }),
    ),
  },
  { title: 'CloneRequest', additionalProperties: false },
);

const lease = flag('With `true`, the clone is canceled unless the client renews it. Otherwise, it runs to its end.');

export const cloneOperations = {
  'GET /clones': {
    id: 'listClones',
    summary: 'List the clones in progress, and the results of rehearsals and drills, oldest first',
    permission: ['clone', 'list'],
    query: { stack: text(), purpose: oneOf(...clonePurposes) },
    response: list(cloneSchema),
  },
  'POST /clones': {
    id: 'openClone',
    summary: 'Start a service on a sealed copy of its earlier data. The client must renew the clone',
    permission: ['clone', 'create'],
    // The backup repository may be slow.
    deadline: 'unbounded',
    request: openRequestSchema,
    response: cloneSchema,
  },
  'POST /stacks/{name}/rehearse': {
    id: 'rehearseRelease',
    summary: 'Try a release on a sealed copy of the present data. It deploys nothing',
    permission: ['stack', 'update'],
    deadline: 'unbounded',
    query: { plan: text('The `Fingerprint` of a dry run of the same request.'), lease },
    request: stackRequestSchema,
    response: named('RehearsalStart', { Clone: optional(cloneSchema) }, 'It is empty if there is nothing to rehearse.'),
  },
  'POST /stacks/{name}/drill': {
    id: 'drillBackup',
    summary: 'Restore the newest backup of a stack into a sealed copy, and run its checks',
    permission: ['stack', 'update'],
    query: { lease },
    response: cloneSchema,
  },
  'GET /clones/{name}': {
    id: 'getClone',
    summary: 'Get the progress or the result of a clone',
    permission: ['clone', 'read'],
    query: { after: integer('Waits up to a second for a state with another `Index`.') },
    response: cloneSchema,
  },
  'POST /clones/{name}/renew': {
    id: 'renewClone',
    summary: `Keep a clone for another ${CLONE_LEASE_MS / 1_000} seconds`,
    permission: ['clone', 'exec'],
    response: cloneSchema,
  },
  'POST /clones/{name}/cancel': {
    id: 'cancelClone',
    summary: 'End a clone, and delete its data',
    permission: ['clone', 'delete'],
    response: cloneSchema,
  },
} as const satisfies Operations;
