/** Records the disk of a release's fixture, with each kind of copy that Ruche keeps of a user's data. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { BackupStatus, ClusterVolumes } from '../../../src/contract/index.ts';
import { waitFor } from '../command.ts';
import { createFastRepository } from '../restic-repository.ts';
import { OPERATION_TIMEOUT_MS } from '../timing.ts';
import { DISK, DISK_ARCHIVE, ReleaseDisk } from './disk.ts';

export const REPOSITORY = join(DISK, 'repository');
export const PASSWORD_FILE = join(DISK, 'password');
const CONTENTS_FILE = 'contents.json';

/** What each copy on the disk contains. The texts are results of `listFiles`. */
export interface DiskContents {
  /** The application's files when the nodes were switched off. The standby has the same. */
  readonly last: string;
  /** The files in the project directory that come from the second release. */
  readonly project: string;
  /** The local snapshots that were taken during the first release, and the application's files in them. */
  readonly snapshot: { readonly ids: readonly string[]; readonly files: string };
  readonly backup: { readonly files: string; readonly dump: string };
  /** The files of the removed stack `wiki`. Version 0.5 has no trash. */
  readonly trash?: string;
  /** The files of the stack `notes`, which only its continuous backup has. Versions before 0.8 have none. */
  readonly chain?: string;
}

/** The image has only links, and the tasks use the host's busybox, so that the fixture is small. */
const SETUP = `
mkdir -p ../image/bin && ln -s /busybox ../image/bin/sh && tar -C ../image -c bin | docker import - fixture:v1
ruche backup repository set ${REPOSITORY} --password-file ${PASSWORD_FILE}
cat > compose.yaml <<'EOF'
name: shop
x-service: &service
  image: fixture:v1
  pull_policy: never
  command: /busybox sleep 999999
  stop_signal: KILL
services:
  app:
    <<: *service
    volumes: [/bin/busybox:/busybox:ro, data:/data, ./site:/site]
    deploy:
      update_config: {monitor: 1s}
      labels: {ruche.volume.snapshots: 90d, ruche.volume.standby: 5s, ruche.backup.schedule: '@yearly'}
  db:
    <<: *service
    volumes: [/bin/busybox:/busybox:ro, rows:/data]
    deploy:
      update_config: {monitor: 1s}
      labels:
        ruche.backup.schedule: '@yearly'
        ruche.backup.command: /busybox tar -c -C /data .
        ruche.backup.restore-command: /busybox tar -x -C /data
volumes: {data: {}, rows: {}}
EOF
mkdir -p site/uploads && echo one > site/index.html && echo one > site/first.html && echo one > site/style.css`;

const TRASHED_STACK = `
mkdir ../wiki && cd ../wiki && cat > compose.yaml <<'EOF'
services:
  app:
    image: fixture:v1
    pull_policy: never
    command: /busybox sleep 999999
    stop_signal: KILL
    volumes: [/bin/busybox:/busybox:ro, pages:/data]
    deploy:
      update_config: {monitor: 1s}
      placement: {constraints: [node.role == manager]}
volumes: {pages: {}}
EOF
ruche deploy --yes`;

const CONTINUOUS_STACK = TRASHED_STACK.replaceAll('wiki', 'notes').replace(
  'services:',
  'x-ruche: {backup: 10s}\nservices:',
);

/** Runs a script with the programs of busybox in the task of a service. */
function inTask(service: string, script: string): string {
  return `ruche exec -n ${service} /busybox sh -ec "$(cat <<'EOF'\n${script}\nEOF\n)"`;
}

/** Returns a script that changes, adds and removes files with various types, owners and modes. */
export function writeFiles(service: string, stage: string): string {
  const script = `for directory in /data /site/uploads; do
    test -d $directory || continue
    cd $directory; rm -rf only-*; mkdir -p only-${stage}/empty; seq 1 2000 | sed s/^/${stage}/ > rows
    cd only-${stage}; echo ${stage} > 'caf\u00e9 menu'; echo ${stage} > owned; ln owned hard; ln -s ../rows link
    chown 1234:5678 owned; chmod 640 owned; touch -d 2001-02-03 owned
  done`;
  return inTask(service, script);
}

function list(service: string, operands: string): string {
  const metadata = `find ${operands} -exec stat -c '%N %F %a %u:%g' {} + | sort`;
  return inTask(service, `${metadata}; find ${operands} -type f -exec sha256sum {} + | sort -k 2`);
}

/** Returns a script that prints the type, mode, owner and checksum of each file that a service has written. */
export function listFiles(service: string): string {
  const directories = service === 'shop_app' ? '/data /site/uploads' : '/data';
  return list(service, `${directories} -mindepth 1`);
}

/** Like `listFiles`, for the files that come from the project. */
export const LIST_PROJECT_FILES = list('shop_app', "/site -mindepth 1 ! -path '/site/uploads*'");

export async function readDiskContents(fixture: string): Promise<DiskContents> {
  return JSON.parse(await readFile(join(fixture, CONTENTS_FILE), 'utf8'));
}

/** Waits until the standby has all that has been written so far. */
export async function waitForStandby(disk: ReleaseDisk): Promise<void> {
  const lastWrite = Date.now();
  const hasEverything = async () => {
    const { Volumes }: ClusterVolumes = JSON.parse(await disk.shell('ruche volume ls --json --no-size'));
    const standbys = Volumes.flatMap(({ Standby }) => Standby ?? []);
    return standbys.length > 0 && standbys.every(({ CopiedAt = '' }) => Date.parse(CopiedAt) > lastWrite);
  };
  await waitFor('the standby has the last write', hasEverything, OPERATION_TIMEOUT_MS);
}

async function recordTrash(disk: ReleaseDisk): Promise<string> {
  await disk.shell(`${TRASHED_STACK}\n${writeFiles('wiki_app', 'trash')}`);
  const files = await disk.shell(listFiles('wiki_app'));
  await disk.shell('ruche stack rm --yes --volumes wiki');
  return files;
}

/** Stores a chain with several links. */
async function recordChain(disk: ReleaseDisk): Promise<string> {
  await disk.shell(CONTINUOUS_STACK);
  for (const stage of ['first', 'chain']) {
    await disk.shell(writeFiles('notes_app', stage));
    const lastWrite = Date.now();
    const isSaved = async () => {
      const statuses: BackupStatus[] = JSON.parse(await disk.shell('ruche backup ls --json'));
      return statuses.some(({ Name, SavedUntil = '' }) => Name === 'notes_app' && Date.parse(SavedUntil) > lastWrite);
    };
    await waitFor('the repository has the last write', isSaved, OPERATION_TIMEOUT_MS);
  }
  return await disk.shell(listFiles('notes_app'));
}

/**
 * Runs a manager and a worker, and saves their disk and its contents in a directory. The stack `shop` runs on the
 * worker, and its standby is on the manager.
 */
export async function recordDisk(fixture: string): Promise<void> {
  await using disk = await ReleaseDisk.mount();
  const manager = await disk.start('node1');
  const worker = await disk.start('node2');
  await manager.dockerOk(['swarm', 'init', ...manager.addressFlags, '--cert-expiry', '170000h']);
  const token = await manager.dockerOk(['swarm', 'join-token', '--quiet', 'worker']);
  await worker.dockerOk(['swarm', 'join', ...worker.addressFlags, '--token', token, manager.address]);
  await disk.shell(`echo "$PASSWORD" > ${PASSWORD_FILE}`);
  await createFastRepository(REPOSITORY, PASSWORD_FILE);
  await disk.shell(SETUP);
  await disk.shell('docker node update --availability pause node1 && ruche deploy --yes');
  await disk.shell('docker node update --availability active node1');

  await disk.shell(writeFiles('shop_app', 'snapshot'));
  const ids = (await disk.shell('ruche volume snapshot create --quiet shop_app')).split('\n');
  const snapshot = { ids, files: await disk.shell(listFiles('shop_app')) };

  await disk.shell('echo two > site/index.html && mv site/first.html site/second.html && ruche deploy --yes');
  await disk.shell(`${writeFiles('shop_app', 'backup')}\n${writeFiles('shop_db', 'dump')}`);
  const backup = { files: await disk.shell(listFiles('shop_app')), dump: await disk.shell(listFiles('shop_db')) };
  await disk.shell('ruche backup now');

  const chain = await recordChain(disk);
  const trash = await recordTrash(disk);
  await disk.shell(`${writeFiles('shop_app', 'last')}\n${writeFiles('shop_db', 'last')}`);
  const last = await disk.shell(listFiles('shop_app'));
  const contents: DiskContents = {
    last,
    project: await disk.shell(LIST_PROJECT_FILES),
    snapshot,
    backup,
    trash,
    chain,
  };
  await waitForStandby(disk);
  await disk.save(join(fixture, DISK_ARCHIVE));
  await writeFile(join(fixture, CONTENTS_FILE), `${JSON.stringify(contents, null, 2)}\n`);
}
