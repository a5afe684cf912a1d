import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { waitFor } from '../../test/support/command.ts';
import type { Daemon } from '../../test/support/daemon.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import type { Bench } from '../runner/bench.ts';
import { cpuTimeMs } from '../runner/process-stat.ts';
import { summarize } from '../runner/statistics.ts';

/** This gives 220 probes a second, and fewer on a busy machine, because the interval starts when a probe ends. */
const TASKS = 22;
const INTERVAL = '100ms';
const WINDOW_MS = 3_000;
const WARM_UP_MS = 10_000;

const cases = { HTTP: 'http://:80/passwd', TCP: 'tcp://:80' };

/** Measures the daemon. The work of the probed servers is not included. */
export const bench: Bench = {
  name: 'probes',
  description: 'CPU time per second of a node that runs 200 probes a second; baseline: the same tasks without probes',
  async *run({ quick, only = '', progress, signal }) {
    const network = await NetworkNamespace.create();
    const { daemon, dispose } = await createDaemonFixture('embedded', { network });
    const measure = async (target: string | undefined) => {
      const taskPids = await startTasks(daemon, target);
      await delay(WARM_UP_MS, undefined, { signal });
      const pids = [daemon.pid];
      const [cpuMs, rates]: [number[], number[]] = [[], []];
      for (let round = 0; round < (quick ? 3 : 10); round++) {
        const [startedAt, cpuBefore, opensBefore] = [performance.now(), cpuTimeMs(pids), acceptedConnections(taskPids)];
        await delay(WINDOW_MS, undefined, { signal });
        const seconds = (performance.now() - startedAt) / 1000;
        cpuMs.push((cpuTimeMs(pids) - cpuBefore) / seconds);
        rates.push((acceptedConnections(taskPids) - opensBefore) / seconds);
      }
      await daemon.dockerOk(['service', 'rm', 'web']);
      await waitFor('the tasks are removed', async () => (await daemon.dockerOk(['ps', '-aq'])) === '', 120_000);
      return { cpuMs, rates };
    };
    try {
      await daemon.initSwarm();
      progress('without probes');
      const baseline = await measure(undefined);
      for (const [name, target] of Object.entries(cases).filter(([name]) => name.includes(only))) {
        progress(name);
        const { cpuMs, rates } = await measure(target);
        yield summarize({ bench: 'probes', case: `${name}: probes`, unit: '1/s' }, rates);
        yield summarize({ bench: 'probes', case: `${name}: CPU time per second`, unit: 'ms' }, cpuMs, baseline.cpuMs);
      }
    } finally {
      await dispose();
    }
  },
};

/** Starts the tasks and returns their PIDs. */
async function startTasks(daemon: Daemon, target: string | undefined): Promise<string[]> {
  const labels = [`ruche.probe.readiness=${target}`, `ruche.probe.readiness.interval=${INTERVAL}`];
  const flags = target === undefined ? [] : labels.map((label) => `--container-label=${label}`);
  const create = `service create -qd --no-resolve-image --name web --stop-signal KILL --replicas ${TASKS}`;
  await daemon.dockerOk([...create.split(' '), ...flags, 'busybox', 'httpd', '-f', '-h', '/etc']);
  const replicas = () => daemon.dockerOk(['service', 'ls', '--format', '{{.Replicas}}']);
  await waitFor('all tasks are ready', async () => (await replicas()) === `${TASKS}/${TASKS}`, 180_000);
  const ids = (await daemon.dockerOk(['ps', '-q'])).split('\n');
  return (await daemon.dockerOk(['inspect', '--format', '{{.State.Pid}}', ...ids])).split('\n');
}

/** Counts the probes that have reached the tasks, from the `PassiveOpens` counter of their namespaces. */
function acceptedConnections(pids: readonly string[]): number {
  const opensOf = (pid: string) => /^Tcp: (?:-?\d+ ){5}(\d+)/m.exec(readFileSync(`/proc/${pid}/net/snmp`, 'utf8'))?.[1];
  return pids.reduce((sum, pid) => sum + Number(opensOf(pid)), 0);
}
