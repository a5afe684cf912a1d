// One server builds and runs its own releases on a disk that holds three of them.
import { mkdir, mkdtemp, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { IDLE, runInTask, writeProjectFile } from '../../support/compose/project-directory.ts';
import { Daemon } from '../../support/daemon.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

/** A release takes three times this: as an archive, unpacked, and as the manager's copy. */
const LAYER_MIB = 20;
/** Three releases, the 64 MiB that copies of images leave free, and the space of the Raft log and of the file system itself. */
const DISK_MIB = 3 * 3 * LAYER_MIB + 64 + 72;
const RELEASES = 20;

let directory: string;
let networks: readonly NetworkNamespace[] = [];
let daemon: Daemon;
const { ruche, tryRuche, docker } = commandsOn(() => daemon.socket);
/** Rejects while the task of the previous release is still stopping. */
const runningVersion = () => runInTask(daemon.socket, 'shop_web', 'cat /version');
const freeMib = () => statfs(join(directory, 'state')).then(({ bavail, bsize }) => (bavail * bsize) / 1024 ** 2);

/** Writes a release whose first stage and whose image have new layers, and returns the command that deploys it. */
function prepareRelease(version: number, layerMib = LAYER_MIB): string {
  const fill = (path: string, mib: number) => `RUN dd if=/dev/urandom of=${path} bs=1M count=${mib}`;
  const steps = ['FROM busybox AS build', 'COPY version /', fill('/packages', layerMib / 4)];
  steps.push('FROM busybox', 'COPY --from=build /version /', fill('/application', layerMib));
  writeProjectFile(directory, 'shop/Dockerfile', steps.join('\n'));
  writeProjectFile(directory, 'shop/version', String(version));
  const deploy = { update_config: { monitor: '100ms' } };
  const web = { build: '.', command: ['sh', '-c', `cat /version; echo; ${IDLE}`], deploy };
  const file = writeProjectFile(directory, 'shop/compose.yaml', JSON.stringify({ services: { web } }));
  return `deploy -f ${file} --pull never --builder cluster --yes`;
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-small-disk-'));
  const [disk, state] = [join(directory, 'disk'), join(directory, 'state')];
  await mkdir(state);
  await succeed('mkfs.ext4', ['-q', '-m', '0', '-b', '4096', disk, `${DISK_MIB}M`]);
  await succeed('mount', ['-o', 'loop', disk, state]);
  networks = await NetworkNamespace.createBridged(1);
  const [network = expect.unreachable()] = networks;
  daemon = await Daemon.start({ engine: 'embedded', directory, network });
  await importBusybox(daemon);
  await daemon.initSwarm();
});

afterAll(async () => {
  await daemon?.clean();
  await daemon?.stop();
  await succeed('umount', [join(directory, 'state')]);
  await daemon?.dispose();
  for (const network of networks) await network.dispose();
  await rm(directory, { recursive: true, force: true });
});

test('twenty releases with a build succeed in a row, and cost neither logs nor the trash', {
  timeout: 1_200_000,
}, async () => {
  const db = { image: 'busybox', command: ['sh', '-c', `echo row > /data/row; ${IDLE}`], volumes: ['data:/data'] };
  const old = writeProjectFile(
    directory,
    'old/compose.yaml',
    JSON.stringify({ services: { db }, volumes: { data: {} } }),
  );
  await ruche(`deploy -f ${old} --pull never --yes`);
  await ruche('stack rm old --volumes --yes');

  for (let version = 1; version <= RELEASES; version++) {
    await ruche(prepareRelease(version));
    await expect.poll(runningVersion).toBe(String(version));
  }
  expect(await ruche('volume ls --trash')).toContain('old_data');
  expect((await tryRuche('status')).stdout).toContain('stack shop has lost old revisions');
  expect(daemon.output).not.toContain('failed to get a copy of an image');
  expect(daemon.output).not.toContain('deleted logs of past tasks');
  expect((await ruche('logs shop_web')).split('\n')).toHaveLength(RELEASES);
});

test('a build that can never fit says so, and leaves the releases and its space as they were', async () => {
  const freeBefore = await freeMib();
  const { status, stdout, stderr } = await tryRuche(prepareRelease(RELEASES + 1, DISK_MIB));
  expect(status).not.toBe(0);
  expect(stdout + stderr).toMatch(/the build has filled the .* of disk space that the node could free/);
  expect(await freeMib()).toBeGreaterThan(freeBefore - 5);
  await expect.poll(runningVersion).toBe(String(RELEASES));
  expect(await ruche('volume ls --trash')).toContain('old_data');
});

test('the previous release can still be restored, and an expired one is refused before anything changes', async () => {
  expect((await tryRuche('stack rollback shop 12 --yes')).stderr).toContain(`${RELEASES - 1}, ${RELEASES}`);
  await ruche('stack rollback shop --yes');
  await expect.poll(runningVersion).toBe(String(RELEASES - 1));
  // The oversized build has filled the disk for a moment, and the node reports its recovery only after its next checks.
  await expect.poll(() => docker('node ls'), { timeout: 30_000 }).not.toContain('disk pressure');
});
