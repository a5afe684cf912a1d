// Generates Compose projects whose containers record their starts and write to all their data.
import { chmodSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { SeededRandom } from '../base/seeded-random.ts';
import { succeed } from '../command.ts';
import { IDLE, writeProjectFile } from './project-directory.ts';

/** The files of the image show which mounts hide them, and which volumes get a copy. */
export const OBSERVER_DOCKERFILE = `FROM busybox
RUN for name in sites data named nocopy anonymous declared; do mkdir -p -m 777 /m/$name; echo image > /m/$name/from-image; done; mkdir -m 777 /journal
ENV FROM_IMAGE=image OVERRIDDEN=image
VOLUME /m/declared`;

/**
 * A server reads the journal of its dependency over the network, because that one runs on another node. If it starts too early, it
 * gets no answer, or the pause makes it see the previous count.
 */
const START_SCRIPT = `#!/bin/sh -e
httpd -p 8080 -h /journal
starts=$(test -z "$AFTER" || timeout 20 wget -qO- http://$AFTER:8080/$AFTER.ready | wc -l)
echo "release $RELEASE, after $starts starts of $AFTER and migration $(tail -n 1 /journal/migrate)" >> /journal/$NAME.starts
for directory in /m/* /m/conf/uploads; do (echo $RELEASE >> $directory/by-$NAME) 2> /dev/null || true; done
sleep 1
echo >> /journal/$ALIAS.ready
touch /tmp/ready
${IDLE}`;

/** The mounts that tie a service to no other one. */
const UNSHARED_MOUNTS = [
  ['./sites:/m/sites:ro'],
  ['./files/settings:/m/settings:ro'],
  ['./files/key:/m/key:ro'],
  ['$PWD/files/empty:/m/empty:ro'],
  ['./with space:/m/space:ro'],
  ['/m/anonymous'],
];
const SHARED_MOUNTS = [
  ['$PWD/data:/m/data'],
  ['./data/public:/m/public:ro'],
  ['./data/public:/m/inner'],
  ['./conf:/m/conf', './uploads:/m/conf/uploads'],
  ['./conf/changed:/m/inner-file:ro'],
  ['named:/m/named'],
  ['nocopy:/m/nocopy:nocopy'],
];
const OPTIONS = [
  { working_dir: '/m' },
  { env_file: 'app.env' },
  { group_add: ['audio'] },
  { tmpfs: ['/m/tmpfs'] },
  { extra_hosts: ['extra:192.0.2.9'] },
  { secrets: ['token'] },
  { configs: [{ source: 'inline', target: '/m/inline' }] },
  { ulimits: { nofile: 2000 } },
  { post_start: [{ command: 'sh -c "echo $$NAME >> /tmp/hook"' }] },
];
/** The jobs run here. The servers that share data with them must follow without a constraint. */
const DATA_NODE = 'node2';
/** Each server depends on the one before it, which is always on another node. */
const SERVERS = [
  { names: ['db', 'db_1', 'DB'], node: DATA_NODE },
  { names: ['cache', 'cache.v2', 'my-cache'], node: 'node3' },
  { names: ['api', 'api.v2', 'my-api'], node: DATA_NODE },
  { names: ['web', 'web_', `web-${'long'.repeat(14)}`], node: 'node1' },
];
const VALUES = ['', 'two words', '$$literal', '{{braces}}', 'ünï', 'a=b', 'two\nlines', '$RELEASE', 1.5];
/** The modes that a new tracked file keeps. Others are deployed as 0644 or 0755; see docs/design/checkouts.md. */
const MODES = [0o644, 0o755, 0o600, 0o640, 0o666];
const DIRECTORIES = ['sites', 'conf', 'data/public', 'with space'];

const onNode = (node: string) => ({ placement: { constraints: [`node.hostname == ${node}`] } });

export class RandomProject {
  /** Each one depends on the one before it, and the first one on the job `migrate`. */
  readonly servers: ReadonlyArray<{ readonly name: string; readonly node: string }>;
  readonly #random: SeededRandom;
  readonly #copies: readonly string[];
  readonly #user: number;
  readonly #services: Record<string, { environment: Record<string, unknown> }> = {};

  /** @param copies The directories that get the same files. Compose writes to its own. */
  constructor(seed: number, copies: readonly string[]) {
    this.#random = new SeededRandom(seed);
    this.#copies = copies;
    this.#user = seed % 2 === 0 ? 1234 : 0;
    this.servers = SERVERS.map(({ names, node }) => ({ name: this.#pick(names), node }));
    for (const [index, { name, node }] of this.servers.entries())
      this.#services[name] = this.#server(name, node, index);
  }

  /** A script that prints what a container observes, with one fact on each line. */
  get observer(): string {
    const names = [...this.servers.map(({ name }) => name), 'alias0', 'container1', 'host2', 'extra', 'unknown'];
    return `find /m /run/secrets /tmp -mindepth 1 2> /dev/null | sort | while read -r path; do
  echo "$(stat -c '%N %u:%g %a %F' "$path") $(cat "$path" 2> /dev/null | xargs)"
done
awk '$2 ~ "^/m/" { print "mount", $2, substr($4, 1, 2) }' /proc/mounts | sort
tr '\\n\\0' ' \\n' < /proc/1/environ | sort
id; pwd; hostname; test $(ulimit -n) != 2000 || echo limited
for name in ${names.join(' ')}; do
  if grep -qw $name /etc/hosts || nslookup -type=a $name. 2>&1 | grep -q ^Name; then echo $name resolves; fi
done
cat /journal/$NAME.starts`;
  }

  async create(): Promise<void> {
    for (const directory of DIRECTORIES) {
      for (const name of ['changed', 'deleted', 'mode', 'becomes-directory', 'sub/.hidden', '-ü x'])
        this.#write(`${directory}/${name}`, `${name} 1`, this.#pick(MODES));
      this.#write(`${directory}/empty`, '');
      this.#link(`${directory}/link`, 'changed');
    }
    this.#write('files/settings', '1');
    this.#write('files/empty', '');
    this.#write('files/private', 'private', 0o600);
    this.#write('files/token', 'token 1');
    this.#write('start', START_SCRIPT, 0o755);
    this.#write('app.env', 'OVERRIDDEN=file\nQUOTED="a # b" # comment\nVALUE=file');
    this.#write('.env', 'RELEASE=1');
    // Compose creates a missing directory for root, so a project with another user must prepare it.
    if (this.#user !== 0) for (const path of ['uploads', 'conf/uploads']) this.#write(`${path}/.gitkeep`, '');
    this.#writeComposeFile();
    await this.#setOwners();
    for (const copy of this.#copies) writeProjectFile(copy, 'files/key', 'key', 0o600, 1234);
  }

  changeOneServer(): void {
    this.#pick(Object.values(this.#services)).environment.ADDED = 'added';
    this.#writeComposeFile();
  }

  /** Also changes a variable of every service, because Compose replaces no container for a changed file. */
  async changeFiles(): Promise<void> {
    for (const directory of DIRECTORIES) {
      const modeOf = (name: string) => statSync(join(this.#copies[0] ?? '', directory, name)).mode & 0o777;
      // Once a tracked file is deployed, only its executable bit counts.
      const mode = toggleExecutable(modeOf('mode'));
      for (const copy of this.#copies) {
        for (const name of ['deleted', 'becomes-directory', 'link']) rmSync(join(copy, directory, name));
        chmodSync(join(copy, directory, 'mode'), mode);
      }
      this.#write(`${directory}/changed`, 'changed 2', modeOf('changed'));
      for (const name of ['added', 'becomes-directory/file'])
        this.#write(`${directory}/${name}`, `${name} 2`, this.#pick(MODES));
      this.#link(`${directory}/link`, this.#pick(['added', '/etc/group', 'missing']));
    }
    this.#write('files/settings', '2');
    this.#write('files/token', 'token 2');
    this.#write('.env', 'RELEASE=2');
    await this.#setOwners();
  }

  #server(name: string, node: string, index: number) {
    const previous = this.servers[index - 1]?.name;
    const dependency =
      previous === undefined
        ? { migrate: { condition: 'service_completed_successfully' } }
        : { [previous]: { condition: 'service_healthy' } };
    // With one writer, every other mount of a path in ./conf is a part of its volume.
    const shared = index === 0 ? ['./conf:/m/shared'] : [];
    const data =
      node === DATA_NODE
        ? ['./start:/start:ro', 'journal:/journal', ...shared, ...this.#some(SHARED_MOUNTS).flat()]
        : ['$PWD/start:/start:ro', `journal-${node}:/journal`, '$PWD/files/private:/m/private:ro'];
    return {
      image: 'observer',
      command: '/start',
      labels: { server: `$COMPOSE_PROJECT_NAME/${name}` },
      user: `${this.#user}:${this.#user}`,
      hostname: `host${index}`,
      container_name: `container${index}`,
      networks: { default: { aliases: [`alias${index}`] } },
      environment: {
        NAME: name,
        ALIAS: `alias${index}`,
        AFTER: previous === undefined ? '' : `alias${index - 1}`,
        RELEASE: '$RELEASE',
        VALUE: this.#pick(VALUES),
      },
      healthcheck: { test: 'test -e /tmp/ready', interval: '3s', retries: 30 },
      depends_on: dependency,
      volumes: [...data, ...this.#some(UNSHARED_MOUNTS).flat()],
      ...(node !== DATA_NODE && { deploy: onNode(node) }),
      ...Object.assign({}, ...this.#some(OPTIONS)),
    };
  }

  #writeComposeFile(): void {
    const job = (name: string) => ({
      image: 'observer',
      command: `sh -c "sleep 1; echo $RELEASE >> /journal/${name}"`,
      volumes: ['journal:/journal'],
      deploy: onNode(DATA_NODE),
    });
    const project = {
      services: { ...this.#services, migrate: job('migrate'), setup: job('setup') },
      volumes: { journal: {}, 'journal-node1': {}, 'journal-node3': {}, named: {}, nocopy: {} },
      secrets: { token: { file: 'files/token' } },
      configs: { inline: { content: 'release $RELEASE' } },
    };
    this.#write('compose.yaml', JSON.stringify(project, undefined, 2));
  }

  async #setOwners(): Promise<void> {
    if (this.#user === 0) return;
    const paths = this.#copies.flatMap((copy) => [...DIRECTORIES, 'data', 'uploads'].map((path) => join(copy, path)));
    await succeed('chown', ['-R', `${this.#user}:${this.#user}`, ...paths]);
  }

  #write(path: string, content: string, mode?: number): void {
    for (const copy of this.#copies) writeProjectFile(copy, path, content, mode, this.#user);
  }

  #link(path: string, target: string): void {
    for (const copy of this.#copies) symlinkSync(target, join(copy, path));
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  #some<T>(choices: readonly T[]): T[] {
    return choices.filter(() => this.#random.below(2) === 0);
  }
}

/** Takes the right to execute a file from everyone, or gives it to those who can read the file. */
function toggleExecutable(mode: number): number {
  const isExecutable = (mode & 0o100) !== 0;
  return isExecutable ? mode & ~0o111 : mode | ((mode & 0o444) >> 2);
}
