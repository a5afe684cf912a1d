// An application and its database start on two nodes, and adopt `x-ruche`. The tests build on each other.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ClusterVolumes } from '../../../src/contract/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

/** Continues the sequence in its file, and logs each number once it is written. Compose turns `$$` into `$`. */
const COUNT = `touch /data/numbers; n=$$(wc -l < /data/numbers)
while :; do n=$$((n+1)); echo $$n >> /data/numbers; echo $$n; sleep 0.2; done`;
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };

describe('a stack with x-ruche', requiresBtrfs, () => {
  let swarm: LabSwarm;
  let file: string;
  const { ruche, tryRuche } = commandsOn(() => swarm.socketOf('node1'));
  const status = async () => (await tryRuche('status')).stdout;

  function write(app: object, db: object, protection?: object, appScript = COUNT): void {
    const service = (volume: string, deploy: object, script = COUNT) => ({
      image: 'busybox',
      command: ['sh', '-c', script],
      stop_signal: 'SIGKILL',
      volumes: [`${volume}:/data`],
      deploy: { ...deploy, update_config: { monitor: SHORT_WAITS.monitor } },
    });
    const services = { app: service('files', app, appScript), db: service('rows', db) };
    writeFileSync(
      file,
      JSON.stringify({ name: 'shop', 'x-ruche': protection, services, volumes: { files: {}, rows: {} } }),
    );
  }

  const deploy = (flags = '--yes') => ruche(`deploy ${flags} --pull never -f ${file}`);
  const on = (host: string) => ({ placement: { constraints: [`node.hostname==${host}`] } });

  async function volumes() {
    const listing: ClusterVolumes = JSON.parse((await tryRuche('volume ls --json --no-size')).stdout);
    return listing.Volumes.filter(({ Services }) => Services.length > 0);
  }

  const states = async () => (await volumes()).map(({ Hostname, Standby }) => `${Hostname} ${Standby?.State}`);

  /** A task that had lost a write would have logged its number a second time. */
  async function expectNoLostWrite(service: string): Promise<void> {
    const logged = (await ruche(`logs --raw ${service}`)).trim().split('\n');
    expect(logged.length).toBeGreaterThan(1);
    expect(new Set(logged).size).toBe(logged.length);
    const stored = (await ruche(`exec ${service} cat /data/numbers`)).split('\n');
    expect(stored).toEqual(expect.arrayContaining(logged));
  }

  beforeAll(async () => {
    file = join(mkdtempSync(join(tmpdir(), 'ruche-protection-')), 'compose.yaml');
    swarm = await LabSwarm.up(`protection-${process.pid}`, { managers: 3, workers: 0 });
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(join(file, '..'), { recursive: true, force: true });
  });

  test('the plan and the status name a database without the protection of its application', async () => {
    write({ ...on('node2'), labels: { 'ruche.volume.snapshots': '24h' } }, on('node3'));
    expect(await deploy()).toContain('shop_db has no snapshots, unlike shop_app');
    expect(await status()).toContain('shop_db has no snapshots, unlike shop_app');
  });

  test('a deployment that removes the constraints protects each node separately, and warns', async () => {
    write({}, {}, { standby: '2s' });
    expect(await deploy()).toContain('the data is on node2 and node3');
    await expect.poll(states, POLL).toEqual(['node2 current', 'node3 current']);
  });

  test('the data moves only after a confirmation, and loses no write', async () => {
    const unconfirmed = await tryRuche(`deploy --pull never -f ${file}`);
    expect(unconfirmed).toMatchObject({
      status: 1,
      stdout: expect.stringContaining('shop_db first moves from node3 to node2'),
    });
    expect((await volumes()).map(({ Hostname }) => Hostname)).toEqual(['node2', 'node3']);
    expect(await status()).toContain('the data of shop_app is protected separately from that of shop_db');

    expect(JSON.parse(await deploy('--yes --json')).DataMoves).toEqual([
      { Service: 'shop_db', From: 'node3', To: 'node2' },
    ]);
    await expect.poll(states, POLL).toEqual(['node2 current', 'node2 current']);
    for (const service of ['shop_app', 'shop_db']) await expectNoLostWrite(service);
    expect(await status()).not.toMatch(/unlike|separately/);
    expect(await deploy()).toContain('The stack shop is unchanged');
  });

  test('both services leave a drained node together', async () => {
    await ruche('node update --availability drain --yes node2');
    const hosts = async () => new Set((await volumes()).map(({ Hostname }) => Hostname));
    await expect.poll(async () => (await hosts()).has('node2'), POLL).toBe(false);
    await expect
      .poll(() => ruche('ps --stack shop'), POLL)
      .toMatch(/shop_app.1 +(node[13]) +running.*shop_db.1 +\1 +running/s);
    for (const service of ['shop_app', 'shop_db']) await expectNoLostWrite(service);
    expect(await deploy()).toContain('The stack shop is unchanged');
  });

  const SERVICES = ['shop_app', 'shop_db'];
  const readNotes = () => Promise.all(SERVICES.map((service) => ruche(`exec ${service} cat /data/note`)));
  async function writeNotes(text: string): Promise<void> {
    for (const service of SERVICES) await ruche(`exec ${service} sh -c`, [`echo ${text} > /data/note`]);
  }

  test('one command returns both services to the same instant', async () => {
    await writeNotes('good');
    // The snapshot of one service includes its group.
    await ruche('volume snapshot create shop_db');
    const at = new Date().toISOString();
    await writeNotes('mistake');
    const unconfirmed = await tryRuche(`-p shop restore --at ${at}`);
    expect(unconfirmed).toMatchObject({ status: 1, stdout: expect.stringContaining('This discards the writes since') });
    expect(await readNotes()).toEqual(['mistake', 'mistake']);
    const other = unconfirmed.stdout.includes('on node1') ? 'node3' : 'node1';
    expect(await ruche(`-p shop restore --at ${at} --node ${other} --dry-run`)).toContain(`on ${other}`);

    expect(await ruche(`-p shop restore --at ${at} --yes`)).toContain('Restored volumes shop_files, shop_rows');
    expect(await readNotes()).toEqual(['good', 'good']);
  });

  test('a failed release names the one command that restores all data', async () => {
    await writeNotes('before');
    write({}, {}, { standby: '2s' }, 'echo damaged > /data/note; exit 1');
    const { status, stdout, stderr } = await tryRuche(`deploy --yes --pull never -f ${file}`);
    expect(status).toBe(1);
    await ruche('exec shop_db sh -c', ['echo damaged > /data/note']);
    const commands = Array.from(
      (stdout + stderr).split('Deploying')[1]?.matchAll(/"ruche ((?:rollback|volume restore) [^"]+)"/g) ?? [],
      (match) => match[1],
    );
    expect(commands).toEqual([expect.stringMatching(/^rollback shop \d+ --data$/)]);

    await ruche(`${commands[0]} --yes`);
    expect(await readNotes()).toEqual(['before', 'before']);
  });
});
