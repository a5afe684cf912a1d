// Opens the volumes, copies and backups that each release has written, and restores from each kind of copy.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ClusterStatus } from '../../../src/contract/index.ts';
import { featureLevels } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { DISK, DISK_ARCHIVE, ReleaseDisk } from '../../support/release-disk/disk.ts';
import {
  LIST_PROJECT_FILES,
  listFiles,
  PASSWORD_FILE,
  REPOSITORY,
  readDiskContents,
} from '../../support/release-disk/record.ts';
import { RELEASES, shellOn } from '../../support/releases.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };
const LAB = 'release-data';

describe.each(readdirSync(RELEASES))('the data of version %s', requiresBtrfs, async (release) => {
  const fixture = join(RELEASES, release);
  const contents = await readDiskContents(fixture);

  async function mountDisk(): Promise<ReleaseDisk> {
    const disk = await ReleaseDisk.mount(join(fixture, DISK_ARCHIVE));
    onTestFinished(() => disk[Symbol.asyncDispose](), OPERATION_TIMEOUT_MS);
    return disk;
  }

  test('opens, and is restored from a snapshot, a backup, a dump and the trash', requiresRestic, async () => {
    const disk = await mountDisk();
    const manager = await disk.start('node1');
    await disk.start('node2');
    await expect.poll(() => disk.shell(listFiles('shop_app')), POLL).toBe(contents.last);
    expect(await disk.shell(LIST_PROJECT_FILES)).toBe(contents.project);
    const featureLevel = async () => ((await manager.get('/ruche/v1/status')).body as ClusterStatus).FeatureLevel;
    await expect.poll(featureLevel).toBe(featureLevels.NewestLevel);

    const snapshots = contents.snapshot.ids.map((id) => `--snapshot ${id}`).join(' ');
    await disk.shell(`ruche volume restore shop_app --yes ${snapshots}`);
    expect(await disk.shell(listFiles('shop_app'))).toBe(contents.snapshot.files);
    // The snapshot has the project's files of the first release, so the node has to apply the second one again. It keeps the
    // file that the second one has removed, because Git did not track it.
    await disk.shell('ruche exec -n shop_app /busybox rm /site/first.html');
    expect(await disk.shell(LIST_PROJECT_FILES)).toBe(contents.project);

    await disk.shell('ruche volume restore shop_app --yes --snapshot latest');
    expect(await disk.shell(listFiles('shop_app'))).toBe(contents.backup.files);
    expect(await disk.shell(LIST_PROJECT_FILES)).toBe(contents.project);
    await disk.shell('ruche volume restore shop_db --yes --snapshot latest');
    expect(await disk.shell(listFiles('shop_db'))).toBe(contents.backup.dump);

    if (contents.trash === undefined) return;
    await disk.shell('ruche restore wiki --yes --from-trash');
    expect(await disk.shell(listFiles('wiki_app'))).toBe(contents.trash);
  });

  test("is restored from the standby's copy while its primary is down", async () => {
    const disk = await mountDisk();
    await disk.start('node1');
    await expect.poll(() => disk.shell('docker node inspect node2 --format {{.Status.State}}'), POLL).toBe('down');
    await disk.shell('ruche volume move shop_app node1 --yes --detach --accept-data-loss');
    await disk.shell('ruche node rm --yes --force node2');
    await expect.poll(() => disk.shell(listFiles('shop_app')), POLL).toBe(contents.last);
    expect(await disk.shell(LIST_PROJECT_FILES)).toBe(contents.project);
  });

  test('is restored to a new cluster from nothing but the backup repository', requiresRestic, async () => {
    await mountDisk();
    await labOk(['up', '--lab', LAB, '--no-swarm', '--managers', '1', '--workers', '0']);
    const swarm = await LabSwarm.attach(LAB);
    onTestFinished(() => swarm.down(), OPERATION_TIMEOUT_MS);
    const socket = swarm.socketOf('node1');
    const { ruche } = commandsOn(() => socket);
    await ruche(`cluster restore ${REPOSITORY} --password-file ${PASSWORD_FILE} --lab ${LAB} --yes`);

    const shell = (script: string) => shellOn({ directory: DISK, socket }, { nsenterPrefix: [] }, script);
    expect(await shell(listFiles('shop_app'))).toBe(contents.backup.files);
    expect(await shell(LIST_PROJECT_FILES)).toBe(contents.project);
    expect(await shell(listFiles('shop_db'))).toBe(contents.backup.dump);
    if (contents.chain !== undefined) expect(await shell(listFiles('notes_app'))).toBe(contents.chain);
  });
});
