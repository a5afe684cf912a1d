import { fetchApi } from '../../src/client/index.ts';
import { v1 } from '../../src/contract/index.ts';
import { commandsOn } from '../../test/support/backups.ts';
import { waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const MOVES = 4;
/** The first move waits until the standby has all the data. */
const MOVE_TIMEOUT_MS = 30 * 60_000;
/** Each last sync has some changes to send. */
const WRITER = 'while sleep 1; do dd if=/dev/urandom of=/data/busy bs=1M count=1 conv=notrunc; done';

export const bench: Bench = {
  name: 'standby-move',
  description: 'How long a move to the standby stops a service with much data, beside the same service with none',
  async *run({ quick, progress }) {
    const swarm = await LabSwarm.up('bench-standby-move', { managers: 1, workers: 1, heartbeat: 'long' });
    try {
      const { docker, ruche, runningTask } = commandsOn(() => swarm.socketOf('node1'));
      const options = '--no-resolve-image --stop-signal SIGKILL --label ruche.volume.standby=10s';
      await docker(`service create ${options} --name db --mount src=data,dst=/data busybox sh -c`, [WRITER]);

      const findStopMs = async () => {
        const operations = await fetchApi(swarm.socketOf('node1'), v1('GET /volume-operations'));
        const { Phase, Error: reason, StoppedMs } = operations.at(-1) ?? {};
        if (Phase === 'failed') throw new Error(`the move has failed: ${reason}`);
        return StoppedMs;
      };
      const measureMove = async () => {
        const { node } = await runningTask('db');
        await ruche(`volume move db ${node === 'node1' ? 'node2' : 'node1'} --yes --detach`);
        return await waitFor('the move is complete', findStopMs, MOVE_TIMEOUT_MS);
      };
      progress('moving without data');
      const baseline = await Array.fromAsync({ length: MOVES }, measureMove);
      const sizeGib = quick ? 1 : 10;
      progress(`writing ${sizeGib} GiB`);
      for (let file = 0; file < sizeGib; file++)
        await ruche(`exec -n db dd if=/dev/zero of=/data/file${file} bs=1M count=1024 conv=fsync`);
      progress('moving with data');
      const samples = await Array.fromAsync({ length: MOVES }, measureMove);
      yield summarize({ bench: 'standby-move', case: `stop with ${sizeGib} GiB`, unit: 'ms' }, samples, baseline);
    } finally {
      await swarm.down();
    }
  },
};
