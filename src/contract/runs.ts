import * as Type from 'typebox';
import { RUN_LEASE_MS } from '../model/index.ts';
import { flag, integer, list, named, oneOf, text } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = Type.Optional;

const runRequestSchema = Type.Object(
  {
    Command: optional(list(text(), "Replaces the service's arguments. The entrypoint stays.")),
    Entrypoint: optional(text('Replaces the entrypoint. An empty string removes it.')),
    Env: optional(list(Type.String({ pattern: '^[^=]+=' }), 'Entries of the form `NAME=VALUE`.')),
    User: optional(text()),
    WorkingDir: optional(text()),
    Tty: optional(flag()),
    OpenStdin: optional(flag('The input is closed when the attached client closes it.')),
    Node: optional(text('The hostname or ID of the node to run on.')),
    Slot: optional(integer('The replica whose volumes to use. The default is the first one.')),
  },
  { title: 'RunRequest', additionalProperties: false },
);
export type RunRequestBody = Type.Static<typeof runRequestSchema>;

const runStatusSchema = named('RunStatus', {
  ID: text('The ID of the temporary service. Removing that service ends the run.'),
  Name: text(),
  State: oneOf('pending', 'preparing', 'ready', 'starting', 'running', 'exited', 'aborted'),
  Message: optional(text('What the run waits for, or why it was aborted.')),
  TaskID: optional(text()),
  Container: optional(text('The name under which to attach in the state `ready`.')),
  Node: optional(text('The hostname of the node.')),
  ExitCode: optional(integer('Set in the state `exited`, in which the command has ended on its own.')),
  OutOfMemory: optional(flag('Set if the kernel has killed the command, because it ran out of memory.')),
});
export type RunStatus = Type.Static<typeof runStatusSchema>;

export const runOperations = {
  'POST /services/{id}/run': {
    id: 'createRun',
    summary: 'Prepare a one-off task of a service. It waits for the request that starts it',
    permission: ['service', 'exec'],
    request: runRequestSchema,
    response: runStatusSchema,
  },
  'GET /runs/{id}': {
    id: 'getRun',
    summary: 'Get the state of a one-off task',
    permission: ['service', 'read'],
    response: runStatusSchema,
  },
  'POST /runs/{id}/start': {
    id: 'startRun',
    summary: 'Start a one-off task that is ready',
    permission: ['service', 'exec'],
    requiredQuery: { task: text('The `TaskID` of the container that the client has attached to.') },
    response: runStatusSchema,
  },
  'POST /runs/{id}/renew': {
    id: 'renewRun',
    summary: `Keep a one-off task for another ${RUN_LEASE_MS / 1_000} seconds`,
    permission: ['service', 'exec'],
    response: runStatusSchema,
  },
} as const satisfies Operations;
