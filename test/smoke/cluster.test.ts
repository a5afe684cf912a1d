// Drives one real cluster with the real docker CLI. Each test builds on the state that the previous one left.
//
// This file must pass on a slow, busy machine, where a leader election or a rescheduled task can happen at any time.
// It therefore retries every command, waits for every condition, and asserts no durations.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../src/lab/index.ts';
import type { Node, Task } from '../../src/model/index.ts';
import { launchBrowser, startLabDashboard } from '../support/browser.ts';
import { type CommandOptions, succeed } from '../support/command.ts';
import { LabSwarm } from '../support/lab-swarm.ts';

/** The deadline for one condition. An idle machine needs a few seconds. */
const WAIT = { timeout: 180_000, interval: 500 };
const TEST_TIMEOUT_MS = 900_000;
const REQUEST_TIMEOUT_MS = 10_000;

const PUBLISHED_PORT = 18_080;
const SECRET = 'correct horse battery staple';
/** Serves the value of $VERSION at / and the content of the secret at /secret. */
const SERVER =
  'mkdir -p /www; echo $VERSION > /www/index.html; cp /run/secrets/password /www/secret; exec httpd -f -h /www';
const WORKER = 'node4';

let swarm: LabSwarm;
/** The manager that receives the commands. */
let manager = 'node1';

beforeAll(async () => {
  swarm = await LabSwarm.up(`smoke-${process.pid}`, { managers: 3, workers: 1 });
}, TEST_TIMEOUT_MS);
afterAll(() => swarm?.down(), TEST_TIMEOUT_MS);

function docker(host: string, args: readonly string[], options?: CommandOptions): Promise<string> {
  return succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args], options);
}

/** Retries a write until it succeeds. A name conflict means that an earlier attempt was committed after all. */
async function write(command: string, { args = [], input = '' }: { args?: string[]; input?: string } = {}) {
  const attempt = () =>
    docker(manager, [...command.split(' '), ...args], { input }).then(
      () => 'committed',
      (error: Error) => (/already exists|name conflicts/i.test(error.message) ? 'committed' : error.message),
    );
  await expect.poll(attempt, WAIT).toBe('committed');
}

/** Runs `docker KIND inspect` on the objects whose IDs the `list` command prints. */
async function inspect<T>(kind: 'node' | 'task', list: string): Promise<T[]> {
  const ids = (await docker(manager, list.split(' '))).split('\n');
  return JSON.parse(await docker(manager, ['inspect', '--type', kind, ...ids]));
}

const nodes = () => inspect<Node>('node', 'node ls -q');
const tasks = (service: string) => inspect<Task>('task', `service ps -q --filter desired-state=running ${service}`);

async function expectRunning(service: string, replicas: number): Promise<void> {
  const states = async () => (await tasks(service)).map(({ Status }) => Status.State);
  await expect.poll(states, WAIT).toEqual(Array(replicas).fill('running'));
}

async function expectOnEveryNode(path: string, body: string): Promise<void> {
  for (const name of swarm.hosts) {
    const get = async () => {
      const url = `http://${labHostAddress(swarm.lab, { name })}:${PUBLISHED_PORT}${path}`;
      const response = await fetch(url, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
      return (await response.text()).trim();
    };
    await expect.poll(get, { ...WAIT, message: `GET ${path} on ${name}` }).toBe(body);
  }
}

/** Runs a command in the container of the `client` service. */
async function inClient(command: string): Promise<string> {
  const container = await docker(WORKER, ['ps', '-q', '--filter', 'label=com.docker.swarm.service.name=client']);
  return docker(WORKER, ['exec', container, ...command.split(' ')]);
}

describe('a cluster of three managers and one worker', { timeout: TEST_TIMEOUT_MS }, () => {
  const create = 'service create --detach --no-resolve-image --stop-signal KILL --network backend';

  test('has four ready nodes, three of them reachable managers', async () => {
    const states = async () =>
      (await nodes()).map((node) => `${node.Status.State} ${node.ManagerStatus?.Reachability ?? 'worker'}`).sort();
    await expect.poll(states, WAIT).toEqual([...Array(3).fill('ready reachable'), 'ready worker']);
  });

  test('creates a service', async () => {
    await write('network create --driver overlay backend');
    await write('secret create password -', { input: SECRET });
    const flags = `--name web --replicas 2 --env VERSION=1 --secret password --publish ${PUBLISHED_PORT}:80`;
    await write(`${create} ${flags} busybox sh -c`, { args: [SERVER] });
    await expectRunning('web', 2);
  });

  test('serves the published port on every node, including those without a task', async () => {
    await expectOnEveryNode('/', '1');
  });

  test('mounts the secret in the containers', async () => {
    await expectOnEveryNode('/secret', SECRET);
  });

  test('scales the service', async () => {
    await write('service scale --detach web=3');
    await expectRunning('web', 3);
  });

  test('resolves the service name to a working VIP, and tasks.NAME to the address of every task', async () => {
    await write(`${create} --name client --constraint node.hostname==${WORKER} busybox sleep 86400`);
    await expect.poll(() => inClient('timeout 10 wget -qO- http://web/'), WAIT).toBe('1');
    const format = '{{range .NetworksAttachments}}{{if eq .Network.Spec.Name "backend"}}{{.Addresses}}{{end}}{{end}}';
    const addressesIn = (text: string) => text.match(/\d+\.\d+\.\d+\.\d+/g)?.sort() ?? [];
    const compare = async () => {
      const ids = (await tasks('web')).map(({ ID }) => ID);
      const expected = addressesIn(await docker(manager, ['inspect', '--type', 'task', '--format', format, ...ids]));
      // The output of nslookup begins with the address of the DNS server.
      const output = await inClient('nslookup -type=a tasks.web.');
      expect(addressesIn(output.slice(output.indexOf('Name:')))).toEqual(expected);
      return expected.length;
    };
    await expect.poll(compare, WAIT).toBe(3);
  });

  test('replaces every task in a rolling update', async () => {
    await write('service update --detach --no-resolve-image --env-add VERSION=2 --update-monitor 1s web');
    const updateState = () => docker(manager, ['service', 'inspect', '--format', '{{.UpdateStatus.State}}', 'web']);
    await expect.poll(updateState, WAIT).toBe('completed');
    const environments = async () => {
      const ids = (await tasks('web')).map(({ ID }) => ID);
      return docker(manager, ['inspect', '--type', 'task', '--format', '{{.Spec.ContainerSpec.Env}}', ...ids]);
    };
    await expect.poll(environments, WAIT).toBe(Array(3).fill('[VERSION=2]').join('\n'));
    await expectRunning('web', 3);
    await expectOnEveryNode('/', '2');
  });

  test('logs in to the dashboard, scales a service, and shows the change without a reload', async () => {
    await using browser = await launchBrowser();
    const page = await browser.newPage({ reducedMotion: 'reduce' });
    page.setDefaultTimeout(WAIT.timeout);
    const logIn = async () => {
      const dashboard = await startLabDashboard(swarm.lab.name);
      onTestFinished(dashboard.stop);
      await page.goto(dashboard.link);
      return page.getByRole('heading', { level: 1 }).textContent();
    };
    await expect.poll(logIn, WAIT).toBe('Cluster map');
    await page.getByRole('link', { name: /^Services/ }).click();
    await page.getByRole('link', { name: 'client', exact: true }).click();
    const scale = async () => {
      await page.keyboard.press('Escape');
      await page.getByRole('button', { name: 'Scale client' }).click();
      await page.locator('dialog :is(input, [role=alert])').fill('0');
      await page.keyboard.press('Enter');
      await page.locator('body:not(:has(dialog)), dialog [role=alert]').waitFor();
      return page.locator('dialog').allTextContents();
    };
    await expect.poll(scale, WAIT).toEqual([]);
    await page.getByText('0 / 0').waitFor();
  });

  test('elects a new leader and keeps scheduling when the leader is killed, and the old leader rejoins', async () => {
    let killed = '';
    const leader = async () => (await nodes()).find((node) => node.ManagerStatus?.Leader)?.Description?.Hostname ?? '';
    const findLeader = async () => {
      killed = await leader();
      return killed;
    };
    await expect.poll(findLeader, WAIT).toBeOneOf([...swarm.managers]);
    await swarm.kill(killed);
    const remainingManagers = swarm.managers.filter((name) => name !== killed);
    [manager = ''] = remainingManagers;
    await expect.poll(leader, WAIT).toBeOneOf(remainingManagers);
    await write('service scale --detach web=4');
    await expectRunning('web', 4);

    await swarm.start(killed);
    const reachability = () =>
      docker(manager, ['node', 'inspect', '--format', '{{.ManagerStatus.Reachability}}', killed]);
    await expect.poll(reachability, WAIT).toBe('reachable');
    const replicas = () => docker(killed, ['service', 'ls', '--filter', 'name=web', '--format', '{{.Replicas}}']);
    await expect.poll(replicas, WAIT).toBe('4/4');
    await expectOnEveryNode('/', '2');
  });
});
