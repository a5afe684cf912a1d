/** Recognizes the services that run a database server. The name of an image says too little, because teams build their own. */
import { shellCommandsOf, startedProgram } from '../../base/index.ts';
import { labelValue } from '../labels/lookup.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { probesOf } from '../task/probes.ts';
import { hasOneReplica, isWithinPath, mountAbove, normalPath } from '../volume/local-volumes.ts';
import { type DatabaseName, type DatabaseServer, parseServer, releaseOf } from './database-server.ts';

/** What an image says about the process of its containers. It is untrusted. */
export interface ImageProcess {
  readonly Env?: readonly string[] | undefined;
  readonly Entrypoint?: readonly string[] | undefined;
  readonly Cmd?: readonly string[] | undefined;
  /** The command of its `HEALTHCHECK` instruction. */
  readonly HealthTest?: readonly string[] | undefined;
}

/** What a deployment reads from an image before any node has pulled it. */
export interface ImageSettings extends ImageProcess {
  /** The paths of its `VOLUME` instructions, as it spells them. */
  readonly volumes: readonly string[];
}

interface Database {
  readonly name: DatabaseName;
  /** The official image declares this, and the images that are derived from it inherit it. */
  readonly variable: string;
  readonly versionVariable: string;
  readonly servers: readonly string[];
  /** Where the data is, unless the command or a variable says otherwise. */
  readonly directory: string;
  /** Matches the option of the server that names another directory, and captures that. */
  readonly directoryOption: RegExp;
  readonly directoryVariable?: string;
}

const MYSQL_DATA = { directory: '/var/lib/mysql', directoryOption: /\s--datadir[= ]["']?(\/[^\s"';]+)/ };

const DATABASES: readonly Database[] = [
  {
    name: 'PostgreSQL',
    variable: 'PG_MAJOR',
    versionVariable: 'PG_MAJOR',
    servers: ['postgres', 'postmaster'],
    directory: '/var/lib/postgresql/data',
    directoryOption: /\s-D ?["']?(\/[^\s"';]+)/,
    directoryVariable: 'PGDATA',
  },
  {
    name: 'MariaDB',
    variable: 'MARIADB_VERSION',
    versionVariable: 'MARIADB_VERSION',
    servers: ['mariadbd', 'mariadbd-safe', 'mysqld', 'mysqld_safe'],
    ...MYSQL_DATA,
  },
  {
    name: 'MySQL',
    variable: 'MYSQL_MAJOR',
    versionVariable: 'MYSQL_VERSION',
    servers: ['mysqld', 'mysqld_safe'],
    ...MYSQL_DATA,
  },
];

/** A deployment stores the result of `findDataDirectory` in this service label, because nothing else reads images. */
export const DATABASE_DIRECTORY_LABEL = 'ruche.database.directory';
/** Likewise for the result of `findServer`. */
export const DATABASE_SERVER_LABEL = 'ruche.database.server';
/** A deployment sets this label if the image of a database has no health check. */
export const DATABASE_CHECK_LABEL = 'ruche.database.check';

/**
 * Returns the database whose server a service starts. Backup tools and `psql` jobs use the same images, so the command
 * counts too.
 */
export function recognizeDatabase(spec: ServiceSpec, image: ImageProcess): DatabaseName | undefined {
  if (labelValue(spec, 'ruche.database') === 'off') return undefined;
  const database = DATABASES.find(({ variable }) => variableOf(image, variable) !== undefined);
  if (database === undefined) return undefined;
  return runsServer(effectiveCommand(spec, image), database) ? database.name : undefined;
}

/** Returns the image that the labels of a recognized database describe, for a manager that has not read it. */
export function recordedImageOf(spec: ServiceSpec): ImageProcess {
  const recorded = databaseOf(spec);
  const database = DATABASES.find(({ name }) => name === recorded?.name);
  if (recorded === undefined || database === undefined) return {};
  const { variable, directoryVariable, servers } = database;
  const directory = directoryVariable === undefined ? [] : [`${directoryVariable}=${recorded.directory}`];
  return { Env: [`${variable}=`, ...directory], Entrypoint: ['docker-entrypoint.sh'], Cmd: servers.slice(0, 1) };
}

function runsServer(words: readonly string[], { servers }: Database): boolean {
  return shellCommandsOf(words).some((command) => servers.includes(startedProgram(command, servers[0]) ?? ''));
}

interface OtherStore {
  readonly name: string;
  /** Where its official image keeps the data, unless the command or a variable says otherwise. A cache has none. */
  readonly directories: readonly string[];
  readonly directoryOption?: RegExp;
  readonly directoryVariable?: string;
}

const REDIS_DATA = { directories: ['/data'], directoryOption: /\s--dir ["']?(\/[^\s"';]+)/ };

/** The other data stores whose images start a server directly, by the name of that program. */
const OTHER_STORES: ReadonlyMap<string, OtherStore> = new Map([
  ['cassandra', { name: 'Cassandra', directories: ['/var/lib/cassandra'] }],
  ['couchdb', { name: 'CouchDB', directories: ['/opt/couchdb/data'] }],
  [
    'etcd',
    {
      name: 'etcd',
      directories: [],
      directoryOption: /\s--?data-dir[= ]["']?(\/[^\s"';]+)/,
      directoryVariable: 'ETCD_DATA_DIR',
    },
  ],
  ['influxd', { name: 'InfluxDB', directories: ['/var/lib/influxdb', '/var/lib/influxdb2'] }],
  ['memcached', { name: 'Memcached', directories: [] }],
  ['mongod', { name: 'MongoDB', directories: ['/data/db'], directoryOption: /\s--dbpath[= ]["']?(\/[^\s"';]+)/ }],
  ['mongos', { name: 'MongoDB', directories: [] }],
  ['pgbouncer', { name: 'PgBouncer', directories: [] }],
  ['redis-server', { name: 'Redis', ...REDIS_DATA }],
  ['sqlservr', { name: 'SQL Server', directories: ['/var/opt/mssql/data'] }],
  ['valkey-server', { name: 'Valkey', ...REDIS_DATA }],
]);

/** Returns the database or the cache whose server a service starts. Every port of such a service belongs to that server. */
export function findDataStore(spec: ServiceSpec, image: ImageProcess): string | undefined {
  return recognizeDatabase(spec, image) ?? findOtherStore(spec, image)?.name;
}

function findOtherStore(spec: ServiceSpec, image: ImageProcess): OtherStore | undefined {
  if (labelValue(spec, 'ruche.database') === 'off') return undefined;
  // A server that an earlier command starts may only assist an application in the same container.
  const command = shellCommandsOf(effectiveCommand(spec, image)).at(-1) ?? '';
  return OTHER_STORES.get(startedProgram(command, image.Cmd?.[0]) ?? '');
}

/** The server of a recognized store, with the directories of its container that no other server may open. */
export interface DataServer {
  readonly store: string;
  readonly directories: readonly string[];
}

/** Returns the server that a service starts, if it is that of a recognized store that keeps files. */
export function findDataServer(spec: ServiceSpec, image: ImageProcess): DataServer | undefined {
  const [database, directory] = [recognizeDatabase(spec, image), findDataDirectory(spec, image)];
  if (database !== undefined && directory !== undefined) return { store: database, directories: [directory] };

  const other = findOtherStore(spec, image);
  // Sentinel is a mode of the same program as Redis, and it keeps no data.
  if (other === undefined || effectiveCommand(spec, image).join(' ').includes(' --sentinel')) return undefined;
  const chosen = chosenDirectory(spec, image, other);
  const directories = chosen === undefined ? other.directories : [chosen];
  return directories.length === 0 ? undefined : { store: other.name, directories };
}

/** Returns the release of the server that a service starts, if that is a recognized database. */
export function findServer(spec: ServiceSpec, image: ImageProcess): DatabaseServer | undefined {
  const name = recognizeDatabase(spec, image);
  const database = DATABASES.find((each) => each.name === name);
  return database && releaseOf(database.name, variableOf(image, database.versionVariable) ?? '');
}

function variableOf({ Env }: ImageProcess, name: string): string | undefined {
  return Env?.findLast((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1);
}

export interface RecognizedDatabase extends DatabaseServer {
  readonly directory: string;
}

/** Returns the database that a deployment has recognized in a service. */
export function databaseOf({ Labels = {} }: Pick<ServiceSpec, 'Labels'>): RecognizedDatabase | undefined {
  const server = parseServer(Labels[DATABASE_SERVER_LABEL] ?? '');
  const directory = Labels[DATABASE_DIRECTORY_LABEL];
  if (server === undefined || directory === undefined || Labels['ruche.database'] === 'off') return undefined;
  return { ...server, directory };
}

/** Reports whether a service is a database that no other replica stands in for while its task is replaced. */
export function isSoleDatabase(spec: ServiceSpec): boolean {
  return databaseOf(spec) !== undefined && spec.Mode?.Replicated !== undefined && hasOneReplica(spec);
}

/** Returns the database of a service whose tasks get the built-in readiness check, because they have no other. */
export function checkedDatabaseOf(spec: ServiceSpec): RecognizedDatabase | undefined {
  const container = spec.TaskTemplate?.ContainerSpec;
  if (spec.Labels?.[DATABASE_CHECK_LABEL] !== 'true' || container?.Healthcheck?.Test?.length) return undefined;
  return probesOf(container).some(({ kind }) => kind !== 'Liveness') ? undefined : databaseOf(spec);
}

/** Returns the directory in which a recognized database keeps its data. */
export function findDataDirectory(spec: ServiceSpec, image: ImageProcess): string | undefined {
  const name = recognizeDatabase(spec, image);
  const database = DATABASES.find((each) => each.name === name);
  return database && (chosenDirectory(spec, image, database) ?? database.directory);
}

/** Returns the data directory that the command or a variable of a service names. */
function chosenDirectory(
  spec: ServiceSpec,
  image: ImageProcess,
  { directoryOption, directoryVariable }: Pick<OtherStore, 'directoryOption' | 'directoryVariable'>,
): string | undefined {
  const [, option] = directoryOption?.exec(effectiveCommand(spec, image).join(' ')) ?? [];
  const prefix = `${directoryVariable}=`;
  const environment = [...(image.Env ?? []), ...(spec.TaskTemplate?.ContainerSpec?.Env ?? [])];
  const chosen = option ?? environment.findLast((entry) => entry.startsWith(`${prefix}/`))?.slice(prefix.length);
  return chosen === undefined ? undefined : normalPath(chosen);
}

/** Returns the mount that has the data directory of a service, if a deployment has recognized a database there. */
export function databaseMountOf(spec: ServiceSpec): Mount | undefined {
  const directory = spec.Labels?.[DATABASE_DIRECTORY_LABEL];
  if (directory === undefined || labelValue(spec, 'ruche.database') === 'off') return undefined;
  return mountAbove(spec.TaskTemplate?.ContainerSpec?.Mounts ?? [], directory);
}

/** The official images keep nothing but the database below these directories. */
const DATABASE_HOMES = ['/var/lib/postgresql', '/var/lib/mysql'];

/** Like `databaseMountOf`, but omits a mount of a parent directory, which may also have files that are in no dump. */
export function dedicatedDatabaseMountOf(spec: ServiceSpec): Mount | undefined {
  const mount = databaseMountOf(spec);
  const target = normalPath(mount?.Target ?? '/');
  const isDirectory = target === spec.Labels?.[DATABASE_DIRECTORY_LABEL];
  return isDirectory || DATABASE_HOMES.some((home) => isWithinPath(target, home)) ? mount : undefined;
}

/** As in Docker, a service's own entrypoint also discards the command of the image. */
function effectiveCommand(spec: ServiceSpec, { Entrypoint = [], Cmd = [] }: ImageProcess): readonly string[] {
  const { Command = [], Args = [] } = spec.TaskTemplate?.ContainerSpec ?? {};
  if (Command.length > 0) return [...Command, ...Args];
  return [...Entrypoint, ...(Args.length > 0 ? Args : Cmd)];
}

/** Reports whether a service runs RabbitMQ, which starts empty under another hostname unless its node has a fixed name. */
export function filesDataByHostname(spec: ServiceSpec, image: ImageProcess): boolean {
  const environment = [...(image.Env ?? []), ...(spec.TaskTemplate?.ContainerSpec?.Env ?? [])];
  const hasFixedName = environment.some((entry) => /^RABBITMQ_NODENAME=.+@/.test(entry));
  return !hasFixedName && environment.some((entry) => entry.startsWith('RABBITMQ_VERSION='));
}
