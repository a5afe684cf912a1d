import { COMMAND } from '../../commands/index.ts';
import type { LabelRule } from './rule.ts';
import { booleanType, choiceType, type LabelType, positiveDurationType, textType } from './value-types.ts';

/** A command that runs in a task's container. The fields are those of an exec in the Engine API. */
export interface ContainerCommand {
  readonly Cmd: readonly string[];
  readonly User?: string;
  readonly WorkingDir?: string;
  readonly Env?: readonly string[];
}

/** The values of these labels can contain passwords, as environment variables can. */
export const HOOK_LABELS: readonly string[] = ['ruche.hook.post-start', 'ruche.hook.pre-stop'];

const MAX_HOOKS = 32;

const hooksType: LabelType<readonly ContainerCommand[]> = {
  name: 'JSON',
  expected: `a JSON list of 1 to ${MAX_HOOKS} commands, such as [{"Cmd":["nginx","-s","quit"]}], each with an optional User, Env and absolute WorkingDir`,
  parse(text) {
    let value: unknown;
    try {
      value = JSON.parse(text);
    } catch {
      return undefined;
    }
    if (!Array.isArray(value) || value.length === 0 || value.length > MAX_HOOKS) return undefined;
    return value.every(isCommand) ? value : undefined;
  },
};

/** The object goes to the engine, so any other field, such as `Privileged`, makes it invalid. */
function isCommand(value: unknown): value is ContainerCommand {
  if (typeof value !== 'object' || value === null) return false;
  const { Cmd, User = '', WorkingDir = '/', Env = [], ...others }: Record<string, unknown> = { ...value };
  if (Object.keys(others).length > 0 || !isTextList(Cmd) || !isTextList(Env)) return false;
  return Cmd.length > 0 && isText(User) && isText(WorkingDir) && WorkingDir.startsWith('/');
}

const isText = (value: unknown): value is string => typeof value === 'string' && !value.includes('\0');
const isTextList = (value: unknown): value is string[] => Array.isArray(value) && value.every(isText);

const common = { privilege: 'none' } as const;

/** The part of the label registry that defines how tasks start and end. See docs/reference/compose.md. */
export const lifecycleLabels = {
  'ruche.database': {
    scope: 'service',
    privilege: 'none',
    type: choiceType(['auto', 'off', 'self-upgrading']),
    default: 'auto',
    description:
      'With off, the service does not count as a PostgreSQL, MariaDB or MySQL server, whatever its image is. With self-upgrading, its image may open the data of an earlier major version.',
  },
  'ruche.database.check': {
    scope: 'service',
    isInternal: true,
    privilege: 'none',
    type: booleanType,
    default: 'false',
    description: `Gives a database without a check of its own the built-in one. The command ${COMMAND.deploy} sets it unless the image has one.`,
  },
  'ruche.database.directory': {
    scope: 'service',
    isInternal: true,
    privilege: 'none',
    type: textType,
    description: `Names the data directory of a PostgreSQL, MariaDB or MySQL server. The command ${COMMAND.deploy} sets it.`,
  },
  'ruche.database.server': {
    scope: 'service',
    isInternal: true,
    privilege: 'none',
    type: textType,
    description: `Names the release of that server, such as PostgreSQL 18. The command ${COMMAND.deploy} sets it.`,
  },
  'ruche.hook.post-start': {
    ...common,
    scope: 'container',
    type: hooksType,
    description:
      'Runs commands in the container after its start, as `post_start` does in a Compose file. The task is ready only after they have succeeded. An example is `[{"Cmd":["./init.sh"],"User":"root","WorkingDir":"/app","Env":["A=1"]}]`.',
  },
  'ruche.hook.pre-stop': {
    ...common,
    scope: 'container',
    type: hooksType,
    description:
      'Runs commands in the container before the task loses its traffic and gets the stop signal, as `pre_stop` does in a Compose file.',
  },
  'ruche.hook.pre-stop.timeout': {
    ...common,
    scope: 'container',
    type: positiveDurationType,
    defaultText: 'the stop grace period, but at least 30s',
    description:
      'Limits the time for all commands of ruche.hook.pre-stop together. The stop grace period starts afterward.',
  },
  'ruche.may-complete': {
    ...common,
    scope: 'service',
    isInternal: true,
    type: booleanType,
    default: 'false',
    description: `Keeps a task from being restarted if it exits with code 0 by itself and has never been healthy. The command ${COMMAND.deploy} sets it for a service without a restart policy, a route or a published port.`,
  },
  'ruche.startup': {
    ...common,
    scope: 'service',
    isInternal: true,
    type: choiceType(['swarm', 'compose']),
    default: 'swarm',
    description: `With compose, a new task is checked within seconds, is not stopped by its health check until it has been healthy, and reaches itself by the name of its service. The command ${COMMAND.deploy} sets it.`,
  },
  'ruche.run.placeholder': {
    scope: 'service',
    privilege: 'none',
    type: booleanType,
    default: 'false',
    description: `Marks a service that ${COMMAND.run} has set up without tasks, before its first deployment.`,
  },
  'ruche.update.overlap': {
    scope: 'service',
    privilege: 'none',
    type: choiceType(['always', 'if-listening']),
    description:
      'Qualifies the order start-first. With always, it confirms that two tasks may share their data, even with ruche.unreachable.action=stop. With if-listening, a single replica without a route or a published port stops first unless it listens on a TCP port.',
  },
  'ruche.update.strategy': {
    scope: 'service',
    privilege: 'none',
    type: choiceType(['rolling', 'one-then-all']),
    default: 'rolling',
    description: `With one-then-all, a start-first update with a parallelism of 1 and no delay replaces the other tasks together once its first new task has passed a check. The command ${COMMAND.deploy} sets it if the file has no parallelism.`,
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
