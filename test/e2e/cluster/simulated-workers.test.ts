import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchPoolStatuses, findLab } from '../../../src/lab/index.ts';
import { waitFor } from '../../support/command.ts';
import { labMarkers, labOk } from '../../support/lab.ts';
import { expectNoLabLeftovers } from '../../support/lab-leftovers.ts';

const WORKERS = 20;
const REPLICAS = 40;
const name = `e2e-sim-${process.pid}`;
const up = ['up', '--lab', name, '--simulated-workers', String(WORKERS)];

describe('a lab with simulated workers', () => {
  let manager = 'node1';
  const docker = (command: string) => labOk(['exec', '--lab', name, manager, 'docker', ...command.split(' ')]);
  const lines = async (command: string) => (await docker(command)).split('\n');
  const workerStates = () => lines('node ls --filter label=ruche.simulated=true --format {{.Status}}');
  const pool = async () => (await fetchPoolStatuses(await findLab(name)))[0];
  const waitForWorkers = () =>
    waitFor('all simulated workers are ready', async () => {
      const ready = (await workerStates()).filter((state) => state === 'Ready');
      return ready.length === WORKERS && (await pool())?.connected === WORKERS;
    });
  const runningTasks = async () => (await lines('service ps -q --filter desired-state=running web')).sort();

  beforeAll(async () => {
    expect(await labOk(up)).toContain(`A swarm of 3 hosts and ${WORKERS} simulated workers is ready`);
    await waitForWorkers();
  });
  afterAll(async () => {
    const markers = await labMarkers(name);
    await labOk(['down', '--lab', name]);
    await expectNoLabLeftovers(markers);
  });

  test('runs and updates a service on the workers that a constraint selects', async () => {
    expect(await labOk(['ls'])).toContain(`${name}; ${WORKERS} of ${WORKERS} simulated workers connected`);
    await docker('network create --driver overlay back');
    await docker(
      `service create --quiet --name web --replicas ${REPLICAS} --network back --publish 80 --no-resolve-image ` +
        '--update-parallelism 0 --update-monitor 1s --constraint engine.labels.ruche.simulated==true nginx',
    );
    const before = await runningTasks();
    await docker('service update --quiet --force web');
    expect((await runningTasks()).filter((id) => !before.includes(id))).toHaveLength(REPLICAS);
    expect(await pool()).toMatchObject({ runningTasks: REPLICAS, foreignNetworks: 0 });
    expect(await docker('service logs web')).toMatch(/This task has no output, because sim\d+ is a simulated worker/);
  });

  test('renews the certificates of the workers when the root CA is rotated', async () => {
    await docker('swarm ca --rotate --quiet');
    await waitForWorkers();
    expect(new Set(await lines('node ls --format {{.TLSStatus}}'))).toEqual(new Set(['Ready']));
  });

  test('keeps the tasks running when the leader fails', async () => {
    const before = await runningTasks();
    const managers = await lines('node ls --filter role=manager --format {{.Hostname}}={{.ManagerStatus}}');
    const leader = managers.find((line) => line.endsWith('=Leader'))?.split('=')[0] ?? '';
    manager = leader === 'node1' ? 'node2' : 'node1';
    await labOk(['kill', '--lab', name, leader]);
    await waitFor('the failed manager is down', async () =>
      (await docker(`node inspect --format {{.Status.State}} ${leader}`).catch(String)).endsWith('down'),
    );
    await waitForWorkers();
    expect(await runningTasks()).toEqual(before);
  });

  test('restarts a stopped process with the same nodes', async () => {
    const before = await lines('node ls -q');
    process.kill((await pool())?.pid ?? Number.NaN, 'SIGKILL');
    await waitFor('the process has exited', async () => (await pool()) === undefined);
    await labOk(up);
    await waitForWorkers();
    expect(await lines('node ls -q')).toEqual(before);
  });
});
