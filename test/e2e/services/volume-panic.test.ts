// A user panics while the node of a database is down, and afterward follows only the advice of `ruche status`.
// The simulator's plan `panic` runs many more sequences, and also purges the trash and replaces nodes.
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { repetitions } from '../../support/tier.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const WORKERS = ['node2', 'node3'];
const COMMANDS_PER_OUTAGE = 3;
const SEEDS = Array.from({ length: repetitions(30) }, (_, at) => at + 1);
/** Matches a command for a volume in the text of the status, with or without quotes around it. */
const ADVICE = /(?<=ruche )volume (?:move|reset|rm) [\w .-]+/g;

describe('a user who panics', { ...requiresBtrfs, ...requiresRestic }, () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const stateOf = (name: string) => hostPaths(swarm.lab, { name }).state;

  function deployCommand(stack: string, service = 'db'): string {
    const labels = { 'ruche.volume.standby': '1s', 'ruche.unreachable.action': 'keep' };
    const placement = { constraints: ['node.role == worker'] };
    const definition = {
      image: 'busybox',
      command: ['sleep', '1d'],
      stop_signal: 'SIGKILL',
      volumes: ['data:/data'],
      deploy: { labels, placement, update_config: { monitor: SHORT_WAITS.monitor } },
    };
    const file = join(root, `${stack}.yaml`);
    writeFileSync(file, JSON.stringify({ name: stack, services: { [service]: definition }, volumes: { data: {} } }));
    return `deploy --pull never -f ${file}`;
  }

  /** Appends an order, and waits until the standby has it on its disk. */
  async function writeOrder(stack: string, standby: string, order: string): Promise<void> {
    await ruche(`exec -n ${stack}_db sh -ec`, [`echo ${order} >> /data/orders`]);
    const snapshots = join(stateOf(standby), 'pool/ruche/snapshots', `${stack}_data`);
    const isSynced = async () => (await run('grep', ['-rqx', order, snapshots])).status === 0;
    await waitFor(`the standby has the order "${order}"`, isSynced, OPERATION_TIMEOUT_MS);
  }

  async function saveDiskImage(host: string): Promise<void> {
    const script = 'cd "$1"; fsfreeze -f pool && cp --sparse=always pool.img older.img; fsfreeze -u pool';
    await succeed('sh', ['-c', script, 'sh', stateOf(host)]);
  }

  async function restoreDiskImage(host: string): Promise<void> {
    await succeed('umount', ['--lazy', join(stateOf(host), 'pool')]);
    renameSync(join(stateOf(host), 'older.img'), join(stateOf(host), 'pool.img'));
  }

  function panicCommands(stack: string, standby: string): string[] {
    const volume = `${stack}_data`;
    return [
      `stack rm ${stack}`,
      `stack rm ${stack} --volumes`,
      `${deployCommand(stack)} --detach`,
      `${deployCommand(stack, 'renamed')} --detach`,
      `volume restore ${volume} --snapshot latest --node ${standby}`,
      `volume reset ${volume}`,
      `volume reset ${volume} --to ${standby}`,
      `volume rm ${volume}`,
      `volume move ${volume} ${standby} --accept-data-loss`,
      `restore ${stack} --from-trash`,
    ];
  }

  /** Runs a command that may fail, and adds it to the transcript that explains a failure of the test. */
  async function attempt(command: string, transcript: string[]): Promise<boolean> {
    const { status, stdout, stderr } = await tryRuche(`${command} --yes`);
    transcript.push(`$ ruche ${command}\n${stdout}${stderr}`);
    return status === 0;
  }

  /** Follows the advice of the status, and deploys, until the stack runs and the status recommends nothing more. */
  async function recover(stack: string, random: SeededRandom, transcript: string[]): Promise<void> {
    const step = async () => {
      const { stdout } = await tryRuche('status');
      transcript.push(`$ ruche status\n${stdout}`);
      const advice = (stdout.match(ADVICE) ?? []).filter((command) => command.includes(stack));
      const chosen = advice[random.below(advice.length || 1)];
      if (chosen !== undefined) return await attempt(chosen.trim(), transcript).then(() => false);
      const isDeployed = await attempt(`${deployCommand(stack)} --timeout 20s`, transcript);
      return isDeployed && (await tryRuche('status')).status === 0;
    };
    await waitFor('the cluster is healthy', step, 2 * OPERATION_TIMEOUT_MS).catch((cause: unknown) => {
      throw new Error(transcript.join('\n'), { cause });
    });
  }

  /** Reports whether the current volume, or a copy that `ruche volume snapshot ls` lists, has an order. */
  async function canExport(stack: string, order: string): Promise<boolean> {
    const copies: BackupSnapshot[] = JSON.parse(await ruche(`volume snapshot ls ${stack}_data --json`));
    const sources = [...WORKERS.map((host) => `--node ${host}`), ...copies.map(({ ID }) => `--snapshot ${ID}`)];
    for (const [at, source] of sources.entries()) {
      const directory = join(root, `${stack}-export-${at}`);
      const { status } = await tryRuche(`volume export ${stack}_data ${directory} ${source} --yes`);
      if (status === 0 && (await run('grep', ['-qx', order, join(directory, 'orders')])).status === 0) return true;
    }
    return false;
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-panic-'));
    swarm = await LabSwarm.up('panic', { managers: 1, workers: 2 });
    const [repository, password] = [join(root, 'repository'), join(root, 'password')];
    writeFileSync(password, 'correct horse battery');
    await createFastRepository(repository, password);
    await ruche(`backup repository set ${repository} --password-file ${password}`);
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test.each(SEEDS)('can still export the newest order (seed %i)', { timeout: 900_000 }, async (seed) => {
    const random = new SeededRandom(seed);
    const stack = `shop${seed}`;
    await ruche(`${deployCommand(stack)} --yes`);
    const { node: primary } = await runningTask(`${stack}_db`);
    const [standby = ''] = WORKERS.filter((host) => host !== primary);
    await writeOrder(stack, standby, 'yesterday');
    await ruche(`backup now ${stack}_db`);
    await saveDiskImage(primary);
    await writeOrder(stack, standby, 'today');

    await labOk(['kill', '--lab', swarm.lab.name, primary]);
    const isDown = async () => (await docker(`node inspect ${primary} --format {{.Status.State}}`)) === 'down';
    await waitFor(`${primary} is down`, isDown, OPERATION_TIMEOUT_MS);
    const transcript: string[] = [];
    const commands = panicCommands(stack, standby);
    for (let count = 0; count < COMMANDS_PER_OUTAGE; count++)
      await attempt(commands[random.below(commands.length)] ?? '', transcript);

    // With the older disk, only the standby has the newest order.
    if (seed % 3 !== 0) await restoreDiskImage(primary);
    await swarm.start(primary);
    await swarm.waitUntilRejoined(primary);
    await recover(stack, random, transcript);
    expect(await canExport(stack, 'today'), transcript.join('\n')).toBe(true);
    await ruche(`stack rm ${stack} --volumes --yes`);
  });
});
