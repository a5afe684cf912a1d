// Changes the files on the disk of the previous release's fixture, as a faulty disk or another version would.
import { hash } from 'node:crypto';
import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { succeed } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';
import { DISK, DISK_ARCHIVE, ReleaseDisk } from '../../support/release-disk/disk.ts';
import {
  LIST_PROJECT_FILES,
  listFiles,
  PASSWORD_FILE,
  REPOSITORY,
  readDiskContents,
  waitForStandby,
  writeFiles,
} from '../../support/release-disk/record.ts';
import { RELEASES } from '../../support/releases.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const RELEASE = '0.7.0';
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };
const STATUS = 'ruche status || true';
const contents = await readDiskContents(join(RELEASES, RELEASE));

const stateFile = (node: string, path: string) => join(DISK, node, 'state', path);
const markOf = (volume: string) => stateFile('node2', `volume-marks/${hash('sha256', volume)}.json`);
const asNewer = (text: string) => JSON.stringify({ ...JSON.parse(text), version: 2 });
const cutOff = (text: string) => text.slice(0, text.length / 2);

/** Rewrites a file. The result checks that the file has not changed since. */
function rewrite(file: string, change: (text: string) => string) {
  const original = readFileSync(file, 'utf8');
  writeFileSync(file, change(original));
  return { file, original, expectUnchanged: () => expect(readFileSync(file, 'utf8')).toBe(change(original)) };
}

async function mountDisk(): Promise<ReleaseDisk> {
  const disk = await ReleaseDisk.mount(join(RELEASES, RELEASE, DISK_ARCHIVE));
  onTestFinished(() => disk[Symbol.asyncDispose](), OPERATION_TIMEOUT_MS);
  return disk;
}

/** Starts both nodes, and waits until the application has these files. */
async function powerOn(disk: ReleaseDisk, files: string) {
  await disk.start('node1');
  const worker = await disk.start('node2');
  await expect.poll(() => disk.shell(listFiles('shop_app')), POLL).toBe(files);
  return worker;
}

describe('a damaged or newer file', requiresBtrfs, () => {
  test('of a volume or a standby is named and kept, and affects no other volume', async () => {
    const disk = await mountDisk();
    const mark = rewrite(markOf('shop_rows'), cutOff);
    const ledger = rewrite(stateFile('node1', 'standby.json'), asNewer);
    await powerOn(disk, contents.last);

    const tasksOf = (service: string) => disk.shell(`docker service ps --no-trunc ${service}`);
    await expect.poll(() => tasksOf('shop_db'), POLL).toContain(`${mark.file} is damaged`);
    await expect.poll(() => disk.shell(STATUS), POLL).toContain(`on node2, ${mark.file} is damaged`);
    await expect.poll(() => disk.shell(STATUS), POLL).toContain(`${ledger.file} has format version 2`);
    expect(await disk.shell('ruche volume ls --no-size')).toMatch(/^shop_rows +node2 /m);
    mark.expectUnchanged();
    ledger.expectUnchanged();

    // These are the steps that the errors name.
    rmSync(mark.file);
    rmSync(ledger.file);
    await expect.poll(() => disk.shell(STATUS), POLL).toContain('ruche volume reset shop_rows');
    await disk.shell('ruche volume reset --yes shop_rows');
    await expect.poll(() => disk.shell(listFiles('shop_db')), POLL).toContain('/data/only-last/owned');
    await waitForStandby(disk);

    const [projectFile = ''] = globSync(stateFile('node2', 'project-files/*.json'));
    const project = rewrite(projectFile, cutOff);
    await disk.shell('docker service update --detach --force shop_app');
    await expect.poll(() => tasksOf('shop_app'), POLL).toContain(`${project.file} is damaged`);
    project.expectUnchanged();
    rmSync(project.file);
    await disk.shell('docker service update --detach --force shop_app');
    await expect.poll(() => disk.shell(listFiles('shop_app')), POLL).toBe(contents.last);
    expect(await disk.shell(LIST_PROJECT_FILES)).toBe(contents.project);
  });

  test('of a snapshot or a backup is named, and the copy is kept', requiresRestic, async () => {
    const disk = await mountDisk();
    const worker = await powerOn(disk, contents.last);
    const [id, otherId] = contents.snapshot.ids;
    await worker.stop();
    const [recordFile = ''] = globSync(stateFile('node2', `pool/ruche/records/${id}*.json`));
    const record = rewrite(recordFile, asNewer);
    await worker.launch();
    await expect.poll(() => disk.shell(STATUS), POLL).toContain(`${record.file} has format version 2`);
    const listed = await disk.shell('ruche volume snapshot ls --quiet');
    expect([listed.includes(`${id}`), listed.includes(`${otherId}`)]).toEqual([false, true]);
    await disk.shell('ruche volume snapshot create shop_app');
    record.expectUnchanged();
    const { volume, id: fullId } = JSON.parse(record.original);
    expect(existsSync(stateFile('node2', `pool/ruche/snapshots/${volume}/${fullId}/data`))).toBe(true);

    // The restore must not fall back to the older dump without saying so.
    await disk.shell('ruche backup now shop_db');
    const restic = `restic --no-cache --repo ${REPOSITORY} --password-file ${PASSWORD_FILE}`;
    const newest = await disk.shell('ruche volume snapshot ls --quiet shop_db | tail -n 1');
    await disk.shell(`${restic} tag --add format=2 ${newest}`);
    const refusal = /snapshot \w+ of \/shop_db\.1\.dump has format version 2/;
    await expect(disk.shell('ruche volume restore shop_db --yes --snapshot latest')).rejects.toThrow(refusal);
    expect(await disk.shell('ruche volume snapshot ls shop_db 2>&1')).toMatch(refusal);
  });

  test('of a backup stops the restore of a cluster that needs it', requiresRestic, async () => {
    await mountDisk();
    const daemon = await Daemon.start({ engine: 'embedded' });
    onTestFinished(() => daemon.dispose(), OPERATION_TIMEOUT_MS);
    const Password = readFileSync(PASSWORD_FILE, 'utf8').trim();
    const request = { Location: REPOSITORY, Password, AdvertiseAddr: daemon.address, IsRehearsal: true, DryRun: true };
    const restic = ['--no-cache', '--repo', REPOSITORY, '--password-file', PASSWORD_FILE];

    for (const path of ['/shop_db.1.dump', '/swarm.backup']) {
      await succeed('restic', [...restic, 'tag', '--add', 'format=2', '--path', path]);
      expect(await daemon.call('POST', '/ruche/v1/cluster-restore', request)).toMatchObject({
        status: 400,
        body: { message: expect.stringMatching(`${path} has format version 2.* --before `) },
      });
    }
  });
});

describe('while the feature level is held', { ...withRelease(RELEASE), timeout: 900_000 }, () => {
  test('the previous release restores from each copy that this one has written', requiresRestic, async () => {
    const previous = await buildPreviousRelease(RELEASE);
    const disk = await mountDisk();
    const current = disk.program;
    disk.program = previous;
    await powerOn(disk, contents.last);
    await disk.shell('ruche cluster hold');
    await disk.powerOff();

    disk.program = current;
    await powerOn(disk, contents.last);
    const write = async (stage: string) => {
      await disk.shell(writeFiles('shop_app', stage));
      return await disk.shell(listFiles('shop_app'));
    };
    const inSnapshot = await write('new-snapshot');
    const ids = (await disk.shell('ruche volume snapshot create --quiet shop_app')).split('\n');
    const inBackup = await write('new-backup');
    await disk.shell('ruche backup now shop_app');
    // A restore writes marks, the trash and the state of the project directory.
    await disk.shell('ruche volume restore shop_app --yes --snapshot latest');
    const last = await write('new-last');
    await waitForStandby(disk);
    await disk.powerOff();
    for (const file of [markOf('shop_data'), stateFile('node1', 'standby.json')])
      expect(JSON.parse(readFileSync(file, 'utf8'))).toMatchObject({ version: 1 });

    disk.program = previous;
    await powerOn(disk, last);
    await waitForStandby(disk);
    expect(await disk.shell('ruche volume ls --trash')).toContain('shop_data');
    await disk.shell(`ruche volume restore shop_app --yes ${ids.map((id) => `--snapshot ${id}`).join(' ')}`);
    expect(await disk.shell(listFiles('shop_app'))).toBe(inSnapshot);
    await disk.shell('ruche volume restore shop_app --yes --snapshot latest');
    expect(await disk.shell(listFiles('shop_app'))).toBe(inBackup);
    expect(await disk.shell(LIST_PROJECT_FILES)).toBe(contents.project);
  });
});
