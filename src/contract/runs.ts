import * as Type from 'typebox';
import { flag, integer, list, named, oneOf, text } from './fields.ts';

const optional = Type.Optional;

export const runRequestSchema = Type.Object(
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

export const runStatusSchema = named('RunStatus', {
  ID: text('The ID of the temporary service. Removing that service ends the run.'),
  Name: text(),
  State: oneOf('pending', 'preparing', 'ready', 'starting', 'running', 'exited', 'aborted'),
  Message: optional(text('What the run waits for, or why it was aborted.')),
  TaskID: optional(text()),
  Container: optional(text('The name under which to attach in the state `ready`.')),
  Node: optional(text('The hostname of the node.')),
  ExitCode: optional(integer('Set in the state `exited`, in which the command has ended on its own.')),
});
export type RunStatus = Type.Static<typeof runStatusSchema>;
