import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { hostPaths } from '../../src/lab/index.ts';
import type { LedgerState } from '../../src/volumes/index.ts';
import { commandsOn } from '../../test/support/backups.ts';
import { waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { OPERATION_TIMEOUT_MS } from '../../test/support/timing.ts';
import type { Bench } from '../runner/bench.ts';
import { cpuMsOf } from '../runner/host-cpu.ts';
import { summarize } from '../runner/statistics.ts';

const VOLUMES = 20;
const INTERVAL_MS = 10_000;

export const bench: Bench = {
  name: 'standby',
  description: 'The CPU time of idle volumes with ruche.volume.standby, beside the same volumes with only snapshots',
  async *run({ quick, progress, signal }) {
    const swarm = await LabSwarm.up('bench-standby', { managers: 1, workers: 1 });
    try {
      const { docker } = commandsOn(() => swarm.socketOf('node1'));
      const names = Array.from({ length: VOLUMES }, (_, at) => `idle${at}`);
      const labels = `--label ruche.volume.snapshots=1h --label ruche.volume.standby=${INTERVAL_MS}ms`;
      progress('making the first copies');
      // The manager is the standby, and it also runs the syncs.
      const options = `--detach --no-resolve-image --stop-signal SIGKILL ${labels}`;
      await docker('node update --availability pause node1');
      for (const name of names)
        await docker(`service create ${options} --name ${name} --mount src=${name},dst=/data busybox sleep 9999`);
      const { docker: onWorker } = commandsOn(() => swarm.socketOf('node2'));
      const areRunning = async () => (await onWorker('ps -q')).split('\n').length === VOLUMES;
      await waitFor('all tasks run', areRunning, OPERATION_TIMEOUT_MS);
      await docker('node update --availability active node1');
      const file = join(hostPaths(swarm.lab, { name: 'node1' }).state, 'standby.json');
      const readLedger = (): LedgerState => JSON.parse(readFileSync(file, 'utf8'));
      const areCopied = async () => existsSync(file) && readLedger().entries.length === VOLUMES;
      await waitFor('all copies are complete', areCopied, OPERATION_TIMEOUT_MS);

      const sample = async () => {
        await delay(INTERVAL_MS, undefined, { signal });
        return await Array.fromAsync({ length: quick ? 3 : 9 }, async () => {
          const before = await Array.fromAsync(swarm.hosts, (host) => cpuMsOf(swarm, host));
          await delay(INTERVAL_MS, undefined, { signal });
          const after = await Array.fromAsync(swarm.hosts, (host) => cpuMsOf(swarm, host));
          return after.map((ms, at) => ms - (before[at] ?? 0));
        });
      };
      progress('measuring with standbys');
      const samples = await sample();
      progress('measuring without');
      for (const name of names) await docker(`service update --detach --label-add ruche.volume.standby=off ${name}`);
      const baseline = await sample();
      for (const [at, role] of ['leader and standby', 'primary'].entries()) {
        const ofHost = (rows: number[][]) => rows.map((row) => row[at] ?? 0);
        const named = { bench: 'standby', case: `${VOLUMES} idle volumes: CPU in 10 s, ${role}`, unit: 'ms' } as const;
        yield summarize(named, ofHost(samples), ofHost(baseline));
      }
    } finally {
      await swarm.down();
    }
  },
};
