// A service with two volumes on one worker, and its standby on the other. The tests build on each other.
import { existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths, labHostAddress } from '../../../src/lab/index.ts';
import type { LedgerState } from '../../../src/volumes/index.ts';
import { expectAlerts, requiresPromtool } from '../../support/alerts.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const METRICS_PORT = 9323;
const VOLUMES = ['shop_data', 'shop_log'];
/** At any instant, the first counter equals the second or is one ahead. Nothing is synced. Compose turns `$$` into `$`. */
const COUNT = `n=0; while :; do
  if test -e /data/busy; then n=$$((n+1)); for d in data log; do echo $$n > /$$d/next; mv /$$d/next /$$d/count; done; fi; sleep 0.1
done`;

describe('a service with a standby', requiresBtrfs, () => {
  let swarm: LabSwarm;
  let root: string;
  let primary: string;
  let standby: string;
  const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const stateOf = (name: string) => hostPaths(swarm.lab, { name }).state;
  const poolOf = (host: string) => join(stateOf(host), 'pool/ruche');

  async function inside(script: string): Promise<string> {
    const { docker } = commandsOn(() => swarm.socketOf(primary));
    return await docker(`exec ${await docker('ps -q --filter name=shop_app')} sh -ec`, [script]);
  }

  async function deploy(labels: object): Promise<string> {
    const placement = { constraints: ['node.role == worker'] };
    const app = {
      image: 'busybox',
      command: ['sh', '-c', COUNT],
      stop_signal: 'SIGKILL',
      volumes: ['data:/data', 'log:/log'],
      deploy: { labels, placement, update_config: { monitor: SHORT_WAITS.monitor } },
    };
    const file = join(root, 'compose.yaml');
    writeFileSync(file, JSON.stringify({ name: 'shop', services: { app }, volumes: { data: {}, log: {} } }));
    return await ruche(`deploy --yes --pull never -f ${file}`);
  }

  /** Returns the complete copy that the standby has on its disk. */
  function findCopy() {
    const file = join(stateOf(standby), 'standby.json');
    if (!existsSync(file)) return undefined;
    const { entries }: LedgerState = JSON.parse(readFileSync(file, 'utf8'));
    const [first] = entries;
    const paths = entries.map(({ snapshotId }, at) =>
      join(poolOf(standby), 'snapshots', VOLUMES[at] ?? '', snapshotId),
    );
    const read = (at: number, name: string) => {
      const path = join(paths[at] ?? '', 'data', name);
      return existsSync(path) ? readFileSync(path, 'utf8').trim() : undefined;
    };
    return first && { ...first, paths, read };
  }
  type Copy = NonNullable<ReturnType<typeof findCopy>>;
  const waitForCopy = (what: string, matches: (copy: Copy) => boolean) =>
    waitFor(what, async () => [findCopy()].find((copy) => copy !== undefined && matches(copy)), OPERATION_TIMEOUT_MS);
  const nextCopy = ({ sequence }: Copy) => waitForCopy('another sync', (copy) => copy.sequence > sequence);
  async function writeAndWait(note: string): Promise<Copy> {
    await inside(`echo ${note} > /data/note`);
    return await waitForCopy(`the standby has the note "${note}"`, (copy) => copy.read(0, 'note') === note);
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-standby-'));
    const config = join(root, 'daemon.json');
    writeFileSync(config, JSON.stringify({ metricsAddress: `0.0.0.0:${METRICS_PORT}` }));
    swarm = await LabSwarm.up('standby', { managers: 1, workers: 2, heartbeat: 'long' }, '--daemon-config', config);
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('the other worker gets the data and the image', async () => {
    expect(await deploy({ 'ruche.volume.standby': '1s' })).toContain('The standby of shop_app');
    primary = (await runningTask('shop_app')).node;
    standby = swarm.workers.find((name) => name !== primary) ?? '';
    await writeAndWait('first');
    const { docker } = commandsOn(() => swarm.socketOf(standby));
    await expect.poll(() => docker('image ls -aq')).not.toBe('');
    expect(await ruche('volume snapshot ls shop_app')).toMatch(new RegExp(`${standby} +- +standby`));
  });

  test('the volume list, the status and a prediction show the standby', async () => {
    const withAge = new RegExp(`${standby} \\(\\d+ s old\\)`);
    await expect.poll(() => ruche('volume ls --no-size')).toMatch(withAge);
    const { stdout } = await tryRuche('status');
    expect(stdout).toMatch(withAge);
    expect(stdout).toMatch(/^Cluster: degraded.*would not fail over.*needs three managers/s);
    expect(await ruche(`what-if --drain ${primary}`)).toContain(`new tasks on ${standby} (standby)`);
  });

  test('an idle volume is confirmed without a new snapshot', async () => {
    const before = await nextCopy(await writeAndWait('idle'));
    const after = await nextCopy(await nextCopy(before));
    expect(after.paths).toEqual(before.paths);
    expect(after.confirmedAt).toBeGreaterThan(before.confirmedAt);
  });

  test('each copy shows both volumes at one instant', async () => {
    await inside('touch /data/busy');
    let copy = await waitForCopy('the counters arrive', (each) => each.read(1, 'count') !== undefined);
    for (let syncs = 0; syncs < 4; syncs++) {
      expect([0, 1]).toContain(Number(copy.read(0, 'count')) - Number(copy.read(1, 'count')));
      copy = await nextCopy(copy);
    }
    await inside('rm /data/busy');
  });

  test('the last copy outlasts a kill in the middle of a stream, and the sync starts again', async () => {
    await writeAndWait('before');
    await swarm.limitBandwidth(40);
    const incoming = join(poolOf(standby), 'incoming');
    const sum = await inside('head -c 20000000 /dev/urandom > /tmp/bulk; sha256sum < /tmp/bulk; mv /tmp/bulk /log');
    const isArriving = async () =>
      (await succeed('find', [incoming, '-name', 'bulk', '-size', '+1M']).catch(() => '')) !== '';
    await waitFor('the stream has begun', isArriving, OPERATION_TIMEOUT_MS);
    await swarm.kill(standby);
    expect(findCopy()?.read(0, 'note')).toBe('before');
    await swarm.start(standby);
    const { paths } = await writeAndWait('after');
    expect(await succeed('sh', ['-c', 'sha256sum < "$1/data/bulk"', 'sh', paths[1] ?? ''])).toBe(sum);
    await expect.poll(() => readdirSync(incoming)).toEqual([]);
    await inside('rm /log/bulk');
  });

  test(
    'an alert fires for each volume while the standby is down, and not after its return',
    requiresPromtool,
    async () => {
      const url = `http://${labHostAddress(swarm.lab, { name: 'node1' })}:${METRICS_PORT}/metrics`;
      const metricsWhenHealthIs = (value: number) => {
        const sample = new RegExp(`^ruche_volume_standby_healthy.* ${value}$`, 'm');
        const scrape = async () => sample.exec(await (await fetch(url)).text())?.input;
        return waitFor(`the standby's health is ${value}`, scrape, OPERATION_TIMEOUT_MS);
      };
      await swarm.kill(standby);
      await expectAlerts(await metricsWhenHealthIs(0), 'StandbyUnhealthy', VOLUMES.length);
      await swarm.start(standby);
      await expectAlerts(await metricsWhenHealthIs(1), 'StandbyUnhealthy', 0);
    },
  );

  test('a full stream follows a rejected incremental one', async () => {
    const {
      paths: [parent = ''],
    } = await nextCopy(await writeAndWait('parent'));
    // This clears the identity by which a stream refers to its parent.
    for (const isReadOnly of ['false', 'true'])
      await succeed('btrfs', ['property', 'set', '-f', '-ts', parent, 'ro', isReadOnly]);
    await writeAndWait('full');
    await writeAndWait('incremental');
  });

  test('after a move to the standby, the syncs go the other way with the next generation', async () => {
    await ruche(`volume move shop_app ${standby} --yes`);
    [primary, standby] = [standby, primary];
    expect(await writeAndWait('moved')).toMatchObject({ generation: 2 });
  });

  test('a primary with an older disk starts no task, and the advice of the status recovers the newer writes', async () => {
    const [pool = '', file = '', image = ''] = ['pool', 'pool.img', 'older.img'].map((name) =>
      join(stateOf(primary), name),
    );
    await writeAndWait('yesterday');
    await succeed('sh', [
      '-c',
      'fsfreeze -f "$1" && cp --sparse=always "$2" "$3"; fsfreeze -u "$1"',
      'sh',
      pool,
      file,
      image,
    ]);
    await writeAndWait('moved');
    await labOk(['kill', '--lab', swarm.lab.name, primary]);
    await succeed('umount', ['--lazy', pool]);
    renameSync(image, file);
    await swarm.start(primary);

    const findAdvice = async () =>
      /"ruche (volume move shop_data \S+ --accept-data-loss)"/.exec((await tryRuche('status')).stdout)?.[1];
    const advice = await waitFor('the status asks which copy continues', findAdvice, OPERATION_TIMEOUT_MS);
    expect(await commandsOn(() => swarm.socketOf(primary)).docker('ps -q --filter name=shop_app')).toBe('');
    await ruche(`${advice} --yes`);
    [primary, standby] = [standby, primary];
    expect(await inside('cat /data/note')).toBe('moved');
    await waitForCopy('the syncs go the other way', ({ generation }) => generation === 3);
  });

  test('the copy goes to the trash after the label is removed, and a purge deletes only that', async () => {
    await deploy({ 'ruche.volume.snapshots': '1h' });
    const isTrashed = async () =>
      new RegExp(`^${findCopy()?.snapshotId.slice(0, 8)} .* ${standby} +- +trash \\(standby\\)`, 'm').test(
        await ruche('volume snapshot ls shop_data'),
      );
    await waitFor('the standby has moved its copy to the trash', isTrashed, OPERATION_TIMEOUT_MS);
    expect(findCopy()?.read(0, 'note')).toBe('moved');
    await ruche('volume rm --purge --yes shop_data');
    expect([findCopy()?.read(0, 'note'), await inside('cat /data/note')]).toEqual([undefined, 'moved']);
  });

  test('a removed stack gets its data back from the trash', async () => {
    expect(await ruche('stack rm --volumes --yes shop')).toContain('ruche volume rm --purge shop_data shop_log');
    await ruche('restore shop --from-trash --yes');
    expect(await deploy({ 'ruche.volume.standby': '1s' })).toContain('has a complete copy');
    expect(await inside('cat /data/note')).toBe('moved');
  });
});
