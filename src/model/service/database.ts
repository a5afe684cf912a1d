/** Recognizes the services that run a database server. The name of an image says too little, because teams build their own. */
import { labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from './service-spec.ts';

export type DatabaseName = 'PostgreSQL' | 'MariaDB' | 'MySQL';

/** What an image says about the process of its containers. It is untrusted. */
export interface ImageProcess {
  readonly Env?: readonly string[] | undefined;
  readonly Entrypoint?: readonly string[] | undefined;
  readonly Cmd?: readonly string[] | undefined;
}

/** What a deployment reads from an image before any node has pulled it. */
export interface ImageSettings extends ImageProcess {
  /** The paths of its `VOLUME` instructions, as it spells them. */
  readonly volumes: readonly string[];
}

interface Database {
  readonly name: DatabaseName;
  /** The official image declares one of these, and the images that are derived from it inherit that. */
  readonly variables: readonly string[];
  readonly servers: readonly string[];
}

const DATABASES: readonly Database[] = [
  { name: 'PostgreSQL', variables: ['PG_MAJOR'], servers: ['postgres', 'postmaster'] },
  { name: 'MariaDB', variables: ['MARIADB_VERSION'], servers: ['mariadbd', 'mariadbd-safe', 'mysqld', 'mysqld_safe'] },
  { name: 'MySQL', variables: ['MYSQL_MAJOR'], servers: ['mysqld', 'mysqld_safe'] },
];

/** The programs that only run the rest of their command. */
const WRAPPERS = new Set(['bash', 'dumb-init', 'env', 'exec', 'nice', 'sh', 'tini']);
/** Those whose first argument is a user. */
const USER_SWITCHES = new Set(['gosu', 'su-exec']);

/**
 * Returns the database whose server a service starts. Backup tools and `psql` jobs use the same images, so the command
 * counts too.
 */
export function recognizeDatabase(spec: ServiceSpec, image: ImageProcess): DatabaseName | undefined {
  if (labelValue(spec, 'ruche.database') === 'off') return undefined;
  const declares = (name: string) => image.Env?.some((entry) => entry.startsWith(`${name}=`));
  const database = DATABASES.find(({ variables }) => variables.some(declares));
  if (database === undefined) return undefined;
  const shellCommands = effectiveCommand(spec, image)
    .join(' ')
    .split(/[;&|\n]/);
  return shellCommands.some((command) => startsServer(command, database)) ? database.name : undefined;
}

/** As in Docker, a service's own entrypoint also discards the command of the image. */
function effectiveCommand(spec: ServiceSpec, { Entrypoint = [], Cmd = [] }: ImageProcess): readonly string[] {
  const { Command = [], Args = [] } = spec.TaskTemplate?.ContainerSpec ?? {};
  if (Command.length > 0) return [...Command, ...Args];
  return [...Entrypoint, ...(Args.length > 0 ? Args : Cmd)];
}

function startsServer(command: string, { servers }: Database): boolean {
  let previous = '';
  for (const word of command.match(/[^\s"']+/g) ?? []) {
    const program = word.slice(word.lastIndexOf('/') + 1);
    const isOption = word.startsWith('-');
    // The official entrypoints pass a command that starts with an option to the server.
    if (isOption && isEntrypoint(previous)) return true;
    const isArgument = isOption || word.includes('=') || USER_SWITCHES.has(previous);
    const runsRest = WRAPPERS.has(program) || USER_SWITCHES.has(program) || isEntrypoint(program);
    if (!isArgument && !runsRest) return servers.includes(program);
    previous = program;
  }
  return false;
}

function isEntrypoint(program: string): boolean {
  return program.includes('entrypoint');
}
