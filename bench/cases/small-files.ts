import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hostPaths } from '../../src/lab/index.ts';
import type { LedgerState } from '../../src/volumes/index.ts';
import { commandsOn } from '../../test/support/backups.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { type Bench, takeRounds } from '../runner/bench.ts';
import { cpuMsOf } from '../runner/host-cpu.ts';
import { summarize } from '../runner/statistics.ts';

const TIMEOUT_MS = 30 * 60_000;
const FILES_PER_DIRECTORY = 1_000;
const FILE_BYTES = 4_000;
const FILL = `cd "$1"; for n in $(seq "$2"); do
  mkdir $n; head -c ${FILES_PER_DIRECTORY * FILE_BYTES} /dev/urandom | split -a 3 -b ${FILE_BYTES} - $n/
done; sync --file-system .`;

/** Copies a volume from one worker to another. The leader relays the data, as it does in any larger cluster. */
export const bench: Bench = {
  name: 'small-files',
  description: "The CPU time of a standby's first sync of many small files, beside a plain move of as many",
  async *run({ args, quick, progress }) {
    const { rounds } = takeRounds(args, quick ? 1 : 3);
    const files = quick ? 20_000 : 100_000;
    const swarm = await LabSwarm.up('bench-small-files', { managers: 1, workers: 2, heartbeat: 'long' });
    try {
      const { docker, ruche, runningTask } = commandsOn(() => swarm.socketOf('node1'));
      const onSource = commandsOn(() => swarm.socketOf('node2'));
      const createService = async (name: string, ...flags: string[]) => {
        await docker('node update --availability pause node3');
        const options = `--detach --no-resolve-image --stop-signal SIGKILL --name ${name} --mount src=${name},dst=/data`;
        await docker(`service create ${options}`, [...flags, 'busybox', 'sleep', '9999']);
        await runningTask(name);
        const directory = await onSource.docker(`volume inspect -f {{.Mountpoint}} ${name}`);
        const directories = String(files / FILES_PER_DIRECTORY);
        await succeed('sh', ['-ec', FILL, 'sh', directory, directories], { timeoutMs: TIMEOUT_MS });
        await docker('node update --availability active node3');
      };
      const clusterCpuMs = async () => {
        const hosts = await Array.fromAsync(swarm.hosts, (host) => cpuMsOf(swarm, host));
        return hosts.reduce((sum, each) => sum + each);
      };
      const cpuMsDuring = async (start: () => Promise<unknown>, isDone: () => Promise<boolean>) => {
        const before = await clusterCpuMs();
        await start();
        await waitFor('the copy is complete', isDone, TIMEOUT_MS);
        return (await clusterCpuMs()) - before;
      };
      const ledger = join(hostPaths(swarm.lab, { name: 'node3' }).state, 'standby.json');
      const readLedger = (): LedgerState => JSON.parse(readFileSync(ledger, 'utf8'));

      await docker('node update --availability pause node1');
      const [syncs, moves]: [number[], number[]] = [[], []];
      for (let round = 1; round <= rounds; round++) {
        progress(`round ${round}: move`);
        await createService(`moved${round}`);
        const move = () => ruche(`volume move moved${round} node3 --yes --detach`);
        const isMoved = async () =>
          (await commandsOn(() => swarm.socketOf('node3')).docker(`ps -qf name=moved${round}`)) !== '';
        moves.push(await cpuMsDuring(move, isMoved));

        progress(`round ${round}: sync`);
        await createService(`synced${round}`, '--label', 'ruche.volume.snapshots=1h');
        const sync = () => docker(`service update --detach --label-add ruche.volume.standby=1h synced${round}`);
        syncs.push(await cpuMsDuring(sync, async () => existsSync(ledger) && readLedger().entries.length === round));
      }
      yield summarize({ bench: 'small-files', case: `${files} files: CPU of all nodes`, unit: 'ms' }, syncs, moves);
    } finally {
      await swarm.down();
    }
  },
};
