import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { findLab, hostPaths, labHostAddress, listLabs } from '../../../src/lab/index.ts';
import { labRecordFile } from '../../../src/lab/plan/names.ts';
import type { Node } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { lab, labMarkers, labOk } from '../../support/lab.ts';
import { expectNoLabLeftovers } from '../../support/lab-leftovers.ts';

const name = `e2e-${process.pid}`;
const exec = (host: string, ...command: string[]) => labOk(['exec', '--lab', name, host, ...command]);

describe('a lab', () => {
  let attached: ChildProcess;
  const size = ['--managers', '1', '--workers', '2', '--memory', '1g', '--names', 'hub'];
  const up = ['up', '--lab', name, ...size, '--attach'];
  beforeAll(async () => {
    attached = spawn(process.execPath, ['dist/ruche.mjs', 'lab', ...up]);
    let output = '';
    for (const stream of [attached.stdout, attached.stderr]) stream?.on('data', (text) => (output += String(text)));
    await waitFor('the lab is ready', async () => {
      if (attached.exitCode !== null) throw new Error(`lab up exited early: ${output}`);
      return output.includes('Press Ctrl-C to remove the lab');
    });
    await importBusybox({ socket: hostPaths(await findLab(name), { name: 'hub' }).socket });
  });
  afterAll(async () => {
    const markers = await labMarkers(name);
    await exec('node2', 'docker', 'run', '-d', 'busybox', 'sleep', '1000');
    attached.kill('SIGINT');
    expect(await once(attached, 'exit')).toEqual([0, null]);
    await expectNoLabLeftovers(markers);
  });

  /** Reports whether one host can ping another. Pass a shorter `waitS` when no reply is expected. */
  const reaches = async (from: string, to: string, waitS = 5) => {
    const found = await findLab(name);
    const ping = ['busybox', 'ping', '-c', '1', '-W', String(waitS), labHostAddress(found, { name: to })];
    return (await run('nsenter', [`--net=/run/netns/ruche-lab${found.number}-${from}`, ...ping])).status === 0;
  };
  /** Calls a host's API and throws if the request fails. */
  const request = async (host: string, method: string, path: string, body?: unknown) =>
    await apiCallOk(hostPaths(await findLab(name), { name: host }).socket, method, path, body);

  test('is not taken over by a second `lab up --attach`, and `lab down` defaults to a fixed name', async () => {
    const second = await labOk(up);
    expect(second).toContain('The lab was already running and will stay up.');
    expect(await labOk(['ls'])).toContain(name);
    // Check only the help text. If the default were wrong, running `lab down` without a name could remove an unrelated
    // lab.
    expect(await labOk(['down', '--help'])).toContain('(default: "lab")');
  });

  test('gives each host its own name, address and daemon, with a shared image store', async () => {
    expect(await exec('hub', 'hostname')).toBe('hub');
    expect(await exec('node3', 'docker', 'info', '--format', '{{.Name}} {{.Swarm.NodeAddr}}')).toMatch(
      /^node3 198\.18\.\d+\.13$/,
    );
    expect(await exec('node3', 'ruche', 'version')).toContain('ruche');
    expect(await exec('hub', 'sh', '-c', 'ip -4 -oneline address show eth0')).toMatch(/ 198\.18\.\d+\.11\/24 /);
    const listing = await labOk(['ls']);
    expect(listing).toMatch(
      new RegExp(`^${name}; each host has 1.0 GiB\\n +hub +manager +\\S+ +up .*\\n +node2 +worker`, 'm'),
    );
    await exec('hub', 'docker', 'node', 'promote', 'node2');
    await expect.poll(() => labOk(['ls'])).toMatch(/node2 +manager/);
    await exec('hub', 'docker', 'node', 'demote', 'node2');
    await expect.poll(() => labOk(['ls'])).toMatch(/node2 +worker/);
    expect(await exec('node2', 'docker', 'run', '--rm', '--network', 'host', 'busybox', 'hostname', '-i')).toMatch(
      /\S/,
    );
  });

  test('returns the exit status of a command, and reports unknown hosts and labs', async () => {
    expect((await lab(['exec', '--lab', name, 'hub', 'sh', '-c', 'exit 7'])).status).toBe(7);
    expect((await lab(['exec', '--lab', name, 'node9', 'true'])).stderr).toContain(
      'has no host node9; its hosts are hub, node2',
    );
    expect((await lab(['heal', '--lab', 'none'])).stderr).toContain('lab "none" not found');
    expect((await lab(['up', '--lab', name, '--no-swarm'])).stderr).toContain('already');
  });

  test('can be partitioned in one or both directions, and healed', async () => {
    expect(await reaches('hub', 'node2')).toBe(true);
    await labOk(['partition', '--lab', name, 'hub', '/', 'node2', 'node3']);
    expect([await reaches('hub', 'node2', 1), await reaches('node2', 'node3')]).toEqual([false, true]);
    expect(await labOk(['ls'])).toContain('partitioned hub / node2 node3');
    await labOk(['partition', '--lab', name, '--one-way', 'hub / node2']);
    // A ping needs both directions, so it fails across a one-way partition. The new partition replaces the previous
    // one.
    expect([await reaches('node2', 'hub', 1), await reaches('hub', 'node3')]).toEqual([false, true]);
    await labOk(['heal', '--lab', name]);
    expect(await reaches('hub', 'node2')).toBe(true);
  });

  test('kills a host as a power loss would, and restarts it with its persistent state', async () => {
    const id = await exec('node3', 'docker', 'run', '-d', '--network', 'host', 'busybox', 'sleep', '1000');
    await exec('node3', 'nft', 'add', 'table', 'ip', 'manual');
    await labOk(['kill', '--lab', name, 'node3']);
    expect(await reaches('hub', 'node3', 1)).toBe(false);
    expect((await run('pgrep', ['-f', id])).stdout).toBe('');
    expect(await labOk(['ls'])).toMatch(/node3 +worker +\S+ +down/);
    await labOk(['start', '--lab', name]);
    // After the ping above, the kernel retries ARP for three seconds and then drops the packets that were queued for
    // the reply.
    await waitFor('node3 is reachable again', () => reaches('hub', 'node3', 1), 5_000);
    expect(await exec('node3', 'docker', 'ps', '-aq', '--no-trunc', '--filter', 'status=exited')).toBe(id);
    expect(await exec('node3', 'docker', 'inspect', '--format', '{{.State.Error}}', id)).toBe(
      'the host was restarted while the container was running',
    );
    expect(await exec('node3', 'nft', 'list', 'tables')).not.toContain('manual');
  });

  test('reaches external networks through NAT on the outer host', async () => {
    const [outside, link, range] = [`ruche-outside-${process.pid}`, `ruche${process.pid}`, '198.19.255'];
    const ip = (...lines: string[]) => succeed('ip', ['-batch', '-'], { input: `${lines.join('\n')}\n` });
    await ip(`netns add ${outside}`);
    onTestFinished(async () => void (await ip(`link delete ${link}`, `netns delete ${outside}`)));
    await ip(`link add ${link} up type veth peer eth0 netns ${outside}`, `address add ${range}.1/30 dev ${link}`);
    // Enable forwarding, as the lab does for the outer host's uplinks. The remote end has no route to the lab.
    await writeFile(`/proc/sys/net/ipv4/conf/${link}/forwarding`, '1');
    await succeed('ip', ['-netns', outside, '-batch', '-'], {
      input: `address add ${range}.2/30 dev eth0\nlink set eth0 up\n`,
    });
    expect(await exec('node2', 'busybox', 'ping', '-c', '1', '-W', '5', `${range}.2`)).toContain('1 packets received');
  });

  test("forwards published ports from the outer host's loopback, unless the port is already in use there", async () => {
    const hostServer = createServer((connection) => connection.end('from the host')).listen(0, '127.0.0.1');
    await once(hostServer, 'listening');
    const taken = (hostServer.address() as AddressInfo).port;
    const free = taken < 40_000 ? taken + 1 : taken - 1;
    const Ports = [free, taken].map((PublishedPort) => ({ TargetPort: 80, PublishedPort }));
    const Command = ['nc', '-ll', '-p', '80', '-e', 'echo', 'the lab'];
    const TaskTemplate = { ContainerSpec: { Image: 'busybox', Command } };
    await request('hub', 'POST', '/services/create', { Name: 'published', TaskTemplate, EndpointSpec: { Ports } });
    const readPort = async (port: number) =>
      (await run('busybox', ['nc', '127.0.0.1', String(port)], { input: '' })).stdout;
    await waitFor('the port is forwarded to the lab', async () => (await readPort(free)) === 'the lab\n');
    expect(await readPort(taken)).toBe('from the host');
    hostServer.close();
  });

  test('forms one swarm that detects a partitioned host and recovers after all hosts lose power', async () => {
    const hasNodeStates = (expected: string) => async () => {
      const nodes = (await request('hub', 'GET', '/nodes')) as Node[];
      const states = nodes.map(({ Description, Status }) => `${Description?.Hostname} ${Status.State}`);
      return states.sort().join() === expected;
    };
    const allReady = hasNodeStates('hub ready,node2 ready,node3 ready');
    await waitFor('all nodes are ready', allReady);
    const ContainerSpec = { Image: 'busybox', Command: ['sleep', '10000'] };
    await request('hub', 'POST', '/services/create', {
      Name: 'all',
      Mode: { Global: {} },
      TaskTemplate: { ContainerSpec },
    });
    const running = async (host: string) =>
      ((await request(host, 'GET', '/containers/json')) as { readonly Id: string }[]).map(({ Id }) => Id).join();
    const runsEverywhere = async () => (await Promise.all(['hub', 'node2', 'node3'].map(running))).every(Boolean);
    await waitFor('tasks run on all hosts', runsEverywhere);
    const before = await running('node3');
    await labOk(['restart', '--lab', name, 'node3']);
    expect(await running('node3')).toBe(before);
    await labOk(['partition', '--lab', name, 'node2 / hub node3']);
    await waitFor('node2 is down', hasNodeStates('hub ready,node2 down,node3 ready'));
    await labOk(['heal', '--lab', name]);
    await waitFor('all nodes are ready', allReady);
    await labOk(['kill', '--lab', name, 'hub', 'node2', 'node3']);
    await labOk(['up', '--lab', name, '--managers', '1', '--workers', '2', '--memory', '1g', '--names', 'hub']);
    await waitFor('all nodes are ready', allReady);
    await waitFor('tasks run on all hosts', runsEverywhere);
  });

  test('a worker that boots before its managers restarts its tasks, except those that need a secret', async () => {
    const docker = (host: string, ...args: string[]) => exec(host, 'docker', ...args);
    const create = ['service', 'create', '--detach', '--constraint', 'node.hostname==node3'];
    await request('hub', 'POST', '/secrets/create', { Name: 'word', Data: btoa('open') });
    await request('hub', 'POST', '/networks/create', { Name: 'inner', Driver: 'overlay' });
    await docker('hub', ...create, '--name', 'locked', '--secret', 'word', 'busybox', 'sleep', '10000');
    const serve = ['busybox', 'nc', '-ll', '-p', '80', '-e', 'echo', 'here'];
    await docker('hub', ...create, '--name', 'kept', '--network', 'inner', '--publish', '31080:80', ...serve);
    const running = async (service: string) => {
      const filters = encodeURIComponent(JSON.stringify({ label: [`com.docker.swarm.service.name=${service}`] }));
      const found = (await request('node3', 'GET', `/containers/json?filters=${filters}`)) as { readonly Id: string }[];
      return found.map(({ Id }) => Id).join();
    };
    const address = labHostAddress(await findLab(name), { name: 'node3' });
    const responds = async () =>
      (await run('busybox', ['nc', '-w', '1', address, '31080'], { input: '' })).stdout === 'here\n';
    await waitFor('both services are running', async () => (await running('locked')) !== '' && (await responds()));
    const before = await running('kept');

    await labOk(['kill', '--lab', name, 'hub', 'node3']);
    await labOk(['start', '--lab', name, 'node3']);
    await waitFor('the service responds without a manager', responds);
    expect([await running('kept'), await running('locked')]).toEqual([before, '']);
    const { log } = hostPaths(await findLab(name), { name: 'node3' });
    await expect.poll(() => readFile(log, 'utf8')).toContain('waiting for a manager to send secret word');

    await labOk(['start', '--lab', name]);
    await waitFor('the task with the secret is running again', async () => (await running('locked')) !== '');
    await waitFor('the service still responds', responds);
  });
});

describe('a partially created lab', () => {
  const spawnLabUp = (other: string) => {
    const args = ['dist/ruche.mjs', 'lab', 'up', '--lab', other, '--no-swarm', '--managers', '1', '--workers', '1'];
    return spawn(process.execPath, args, { stdio: 'ignore' });
  };
  const hasStartedDaemons = async (other: string) =>
    (await listLabs()).some((each) => each.name === other && existsSync(hostPaths(each, { name: 'node1' }).log));

  test('is removed completely when `lab up` is interrupted', async () => {
    const other = `${name}-int`;
    const building = spawnLabUp(other);
    await waitFor('the daemons are starting', () => hasStartedDaemons(other));
    // Pause the process. On an idle host it would otherwise finish before the next command runs.
    building.kill('SIGSTOP');
    const markers = await labMarkers(other);
    expect((await lab(['down', '--lab', other])).stderr).toContain('is being built by process');
    building.kill('SIGCONT');
    building.kill('SIGINT');
    expect(await once(building, 'exit')).toEqual([1, null]);
    await expectNoLabLeftovers(markers);
  });

  test('is removed completely by `lab down` after `lab up` was killed, even if lab.json is corrupt', async () => {
    const other = `${name}-kill`;
    const building = spawnLabUp(other);
    await waitFor('the daemons are starting', () => hasStartedDaemons(other));
    const markers = await labMarkers(other);
    building.kill('SIGKILL');
    await once(building, 'exit');
    const { number } = await findLab(other);
    await writeFile(labRecordFile({ number }), '{');
    await labOk(['down', '--lab', `damaged${number}`]);
    await expectNoLabLeftovers(markers);
  });
});

test('`lab up --run` removes the lab when the command fails', async () => {
  const size = ['--lab', `${name}-run`, '--no-swarm', '--managers', '1', '--workers', '0'];
  const { status, stderr } = await lab(['up', ...size, '--run', 'docker ps -q && exit 3']);
  expect([status, stderr.split('\n').at(-2)]).toEqual([1, 'ruche: docker ps -q && exit 3 failed: it exited with 3']);
  expect((await listLabs()).map((each) => each.name)).not.toContain(`${name}-run`);
});

test('an attached process exits when its lab is removed, and does not touch a new lab with the same number', async () => {
  const [first, next] = [`${name}-first`, `${name}-next`];
  const size = ['--no-swarm', '--managers', '1', '--workers', '0'];
  const attached = spawn(process.execPath, ['dist/ruche.mjs', 'lab', 'up', '--lab', first, ...size, '--attach']);
  let output = '';
  for (const stream of [attached.stdout, attached.stderr]) stream.on('data', (text) => (output += String(text)));
  await waitFor('the first lab is up', async () => output.includes('Press Ctrl-C to remove the lab'));
  attached.kill('SIGSTOP');
  await labOk(['down', '--lab', first]);
  await labOk(['up', '--lab', next, ...size]);
  attached.kill('SIGCONT');
  expect(await once(attached, 'close')).toEqual([0, null]);
  expect(output).toContain('the lab was removed by another process');
  expect(await labOk(['exec', '--lab', next, 'node1', 'hostname'])).toBe('node1');
  await labOk(['down', '--lab', next]);
});
