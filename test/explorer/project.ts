/** A Compose project with a web service, a store and a migration, and the edits that a developer makes to it. */
import { stringify } from 'yaml';
import type { Random } from '../../src/base/index.ts';
import type { StoreKind } from './cluster.ts';

/** Every secret value starts with this, so no output may contain it. */
export const SECRET_MARKER = 'hush';
export const BREAKS = ['crash', 'error', 'migration'] as const;

export const VISITOR = { name: 'owner', password: 'visitor' };
const PASSWORD_FILE = `${VISITOR.name}:$6$explorer$AszU/.qnMkwQ4/CGzoONpI/EhxFfpHQFFoQrG3/lrz9jDYwvyAvAgBVBu1OD36w/bhh1FBtBOhHAxQP6NbARY0\n`;

export const WEB_PORT = 3000;
export const STORE_PORT = 4000;

/** The values that an edit chooses from. `absent` deletes a line, which must never give anything up. */
const EDITS = {
  web: ['web', 'app'],
  store: ['db', 'store'],
  volume: ['data:/data', 'data:/data', 'rows:/data', '/data'],
  protection: ['absent', 'snapshots', 'snapshots', 'standby', 'off'],
  guard: ['absent', 'password', 'password', 'off'],
  storePort: ['absent', 'absent', 'unaddressed', 'public'],
  hasFiles: [false, true],
  hasMigration: [true, true, false],
  /** Whether each release also restarts the store. */
  storeFollowsVersion: [false, false, true],
} as const;

/** What stays the same during an episode. */
const HABITS = {
  usesGit: [true, false],
  /** Without it, the folder names the stack. */
  hasName: [true, false],
  /** The guard and the protection are in a second file, which needs `-f`. */
  hasProductionFile: [false, true],
  modeSource: ['file', 'file', 'shell'],
} as const;

type Choices<Table extends Record<string, readonly unknown[]>> = { readonly [Key in keyof Table]: Table[Key][number] };

export interface Project extends Omit<Choices<typeof EDITS>, 'web'>, Choices<typeof HABITS> {
  readonly web: string;
  /** The name of the application, which differs for another team's project. */
  readonly application: string;
  readonly stack: string;
  readonly publishedPort: number;
  readonly storeKind: StoreKind;
  readonly version: string;
  readonly mode: string;
  readonly key: number;
}

export function choose<Item>(random: Random, items: readonly Item[]): Item {
  return items[random.below(items.length)] as Item;
}

export const chance = (random: Random, percent: number): boolean => random.below(100) < percent;

function draw<Table extends Record<string, readonly unknown[]>>(random: Random, table: Table): Choices<Table> {
  const entries = Object.entries(table).map(([key, values]) => [key, choose(random, values)]);
  return Object.fromEntries(entries) as Choices<Table>;
}

/** Draws a project that a new cluster accepts. */
export function drawProject(random: Random, place: Pick<Project, 'stack' | 'publishedPort' | 'storeKind'>): Project {
  const start = { ...place, application: place.stack, version: '1', mode: 'file0', key: 0 };
  return { ...draw(random, EDITS), ...draw(random, HABITS), ...start, storePort: 'absent' };
}

/** Changes one thing. A variable or a secret gets the number `serial`. */
export function editProject(project: Project, random: Random, serial: number): Project {
  const other = { ...draw(random, EDITS), mode: `file${serial}`, key: serial };
  const keys = (Object.keys(other) as Array<keyof typeof other>).filter((key) => other[key] !== project[key]);
  const key = choose(random, keys);
  return { ...project, [key]: other[key] };
}

export const hostOf = (stack: string): string => `${stack}.test`;
export const storePortOf = ({ storeKind }: Project): number => (storeKind === 'postgres' ? 5432 : STORE_PORT);
export const secretText = (key: number): string => `${SECRET_MARKER}-${key}\n`;

/** The options that select the project's files. */
export function fileOptions({ hasProductionFile }: Project): string {
  return hasProductionFile ? ' -f compose.yaml -f production.yaml' : '';
}

export function shellVariables({ modeSource, mode }: Project): Record<string, string> {
  return modeSource === 'shell' ? { MODE: mode } : {};
}

/** Returns the content of each file, by its name. */
export function projectFiles(project: Project): Record<string, string> {
  const { web, hasName, hasProductionFile, modeSource, mode, stack } = project;
  const services = servicesOf(project);
  const named = [project.volume, project.hasFiles ? 'files:' : ''].filter((mount) => mount.includes(':'));
  const volumes = Object.fromEntries(named.map((mount) => [mount.split(':')[0], {}]));
  const secrets = { key: { file: './key.txt' } };
  const { labels, secrets: passwordFiles, extension } = safeguardsOf(project);
  const base = { ...(hasName && { name: stack }), services, volumes, secrets };
  const production = { services: { [web]: { deploy: { labels } } }, secrets: passwordFiles, ...extension };
  if (!hasProductionFile) Object.assign(services[web]?.deploy.labels ?? {}, labels);
  const merged = { ...base, secrets: { ...secrets, ...passwordFiles }, ...extension };

  const modeLine = modeSource === 'file' ? `MODE=${mode}\n` : '';
  return {
    'compose.yaml': stringify(hasProductionFile ? base : merged, { aliasDuplicateObjects: false }),
    ...(hasProductionFile && { 'production.yaml': stringify(production) }),
    '.env': `${modeLine}PASSWORD=${SECRET_MARKER}-password\n`,
    '.gitignore': '.env\n',
    'key.txt': secretText(project.key),
    'users.txt': PASSWORD_FILE,
  };
}

/** Returns a reference to a variable, as Compose writes it. */
const variable = (expression: string) => `\${${expression}}`;

function servicesOf(project: Project): Record<string, { deploy: { labels: object } }> {
  const { web, store, version, hasFiles, hasMigration, storePort, publishedPort } = project;
  const service = (command: string, tag: string, keys: object, labels: Record<string, string> = {}) => ({
    image: `explorer:${tag}`,
    command,
    stop_grace_period: '3s',
    deploy: { labels, update_config: { monitor: '2s' } },
    ...keys,
  });
  const addresses = { absent: [], unaddressed: [''], public: ['0.0.0.0:'] }[storePort];
  const storeVersion = project.storeFollowsVersion ? version : '1';
  const postgres = {
    image: 'postgres:15',
    environment: { POSTGRES_PASSWORD: variable('PASSWORD'), RELEASE: storeVersion },
    volumes: [project.volume.replace('/data', '/var/lib/postgresql/data')],
  };
  const storeKeys = {
    restart: 'always',
    ports: addresses.map((address) => `${address}${publishedPort}:${storePortOf(project)}`),
    expose: [storePortOf(project)],
    ...(project.storeKind === 'postgres' ? postgres : { volumes: [project.volume] }),
  };
  // The script has this name so that Ruche recognizes it as a store.
  const storeCommand = project.storeKind === 'postgres' ? 'postgres' : 'redis-server';
  const needsStore = { [store]: { condition: 'service_started' } };
  const variables = { MODE: variable('MODE:-default'), PASSWORD: variable('PASSWORD') };
  const webKeys = {
    restart: 'always',
    environment: { APPLICATION: project.application, STORE: store, ...variables },
    secrets: ['key'],
    volumes: hasFiles ? ['files:/files'] : [],
    depends_on: { ...needsStore, ...(hasMigration && { migrate: { condition: 'service_completed_successfully' } }) },
  };
  const route = {
    'ruche.http.host': hostOf(project.stack),
    'ruche.http.port': `${WEB_PORT}`,
    'ruche.http.tls': 'off',
  };
  const migrateKeys = {
    restart: 'no',
    environment: { STORE: store, PASSWORD: variable('PASSWORD') },
    depends_on: needsStore,
  };
  return {
    [store]: service(storeCommand, storeVersion, storeKeys),
    [web]: service('web', version, webKeys, route),
    ...(hasMigration && { migrate: service('migrate', version, migrateKeys) }),
  };
}

function safeguardsOf({ guard, protection, stack }: Project) {
  const extensions = {
    absent: undefined,
    snapshots: { snapshots: '24h' },
    standby: { standby: '10s' },
    off: { snapshots: 'off', standby: 'off' },
  };
  const extension = extensions[protection];
  return {
    labels: guard === 'absent' ? {} : { 'ruche.http.basic-auth': guard === 'off' ? 'off' : `secret:${stack}_users` },
    secrets: guard === 'password' ? { users: { file: './users.txt' } } : {},
    extension: extension && { 'x-ruche': extension },
  };
}
