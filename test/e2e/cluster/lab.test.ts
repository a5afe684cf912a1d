import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { addressOf, findLab, listLabs, pathsOf } from '../../../src/lab/index.ts';
import type { Node } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, until } from '../../support/command.ts';
import { lab, labOk, marksOf } from '../../support/lab.ts';
import { expectNothingOf } from '../../support/lab-leftovers.ts';

const name = `e2e-${process.pid}`;
const exec = (host: string, ...command: string[]) => labOk(['exec', '--lab', name, host, ...command]);

describe('a lab', () => {
  let attached: ChildProcess;
  const size = ['--managers', '1', '--workers', '2', '--memory', '1g', '--names', 'hub'];
  const up = ['up', '--lab', name, ...size, '--attach'];
  beforeAll(async () => {
    attached = spawn(process.execPath, ['dist/ruche.mjs', 'lab', ...up]);
    let said = '';
    for (const output of [attached.stdout, attached.stderr]) output?.on('data', (text) => (said += String(text)));
    await until('the lab is ready', async () => {
      if (attached.exitCode !== null) throw new Error(`it ended: ${said}`);
      return said.includes('Ctrl-C takes it down');
    });
    await importBusybox({ socket: pathsOf(await findLab(name), { name: 'hub' }).socket });
  });
  afterAll(async () => {
    const marks = await marksOf(name);
    await exec('node2', 'docker', 'run', '-d', 'busybox', 'sleep', '1000');
    attached.kill('SIGINT');
    expect(await once(attached, 'exit')).toEqual([0, null]);
    await expectNothingOf(marks);
  });

  /** Whether a host has an answer of another; one that is not expected need not be waited for as long. */
  const reaches = async (from: string, to: string, waitS = 5) => {
    const found = await findLab(name);
    const ping = ['busybox', 'ping', '-c', '1', '-W', String(waitS), addressOf(found, { name: to })];
    return (await run('nsenter', [`--net=/run/netns/ruche-lab${found.number}-${from}`, ...ping])).status === 0;
  };
  /** The API of a host, which must do what it is asked. */
  const ask = async (host: string, method: string, path: string, body?: unknown) =>
    await apiCallOk(pathsOf(await findLab(name), { name: host }).socket, method, path, body);

  test('is left to the terminal that has it, and to who names it', async () => {
    const second = await labOk(up);
    expect(second).toContain('It was up before, and stays.');
    expect(await labOk(['ls'])).toContain(name);
    // Said without a name it would take another's lab down on the way to fail.
    expect(await labOk(['down', '--help'])).toContain('(default: "lab")');
  });

  test('has hosts with names, addresses and daemons of their own, and one store of images', async () => {
    expect(await exec('hub', 'hostname')).toBe('hub');
    expect(await exec('node3', 'docker', 'info', '--format', '{{.Name}} {{.Swarm.NodeAddr}}')).toMatch(
      /^node3 198\.18\.\d+\.13$/,
    );
    expect(await exec('node3', 'ruche', 'version')).toContain('ruche');
    expect(await exec('hub', 'sh', '-c', 'ip -4 -oneline address show eth0')).toMatch(/ 198\.18\.\d+\.11\/24 /);
    const shown = await labOk(['ls']);
    expect(shown).toMatch(
      new RegExp(`^${name}; each host offers 1.0 GiB\\n +hub +manager +\\S+ +up .*\\n +node2 +worker`, 'm'),
    );
    await exec('hub', 'docker', 'node', 'promote', 'node2');
    await expect.poll(() => labOk(['ls'])).toMatch(/node2 +manager/);
    await exec('hub', 'docker', 'node', 'demote', 'node2');
    await expect.poll(() => labOk(['ls'])).toMatch(/node2 +worker/);
    expect(await exec('node2', 'docker', 'run', '--rm', '--network', 'host', 'busybox', 'hostname', '-i')).toMatch(
      /\S/,
    );
  });

  test('gives the status of the command that ran, and its own words for what is not there', async () => {
    expect((await lab(['exec', '--lab', name, 'hub', 'sh', '-c', 'exit 7'])).status).toBe(7);
    expect((await lab(['exec', '--lab', name, 'node9', 'true'])).stderr).toContain(
      'has no host node9; it has hub, node2',
    );
    expect((await lab(['heal', '--lab', 'none'])).stderr).toContain('there is no lab "none"');
    expect((await lab(['up', '--lab', name, '--no-swarm'])).stderr).toContain('already');
  });

  test('is parted and healed, also one way, while the machine reaches all', async () => {
    expect(await reaches('hub', 'node2')).toBe(true);
    await labOk(['partition', '--lab', name, 'hub', '/', 'node2', 'node3']);
    expect([await reaches('hub', 'node2', 1), await reaches('node2', 'node3')]).toEqual([false, true]);
    expect(await labOk(['ls'])).toContain('parted hub / node2 node3');
    await labOk(['partition', '--lab', name, '--one-way', 'hub / node2']);
    // Nobody answers where only one direction is open; who was parted before is not any more.
    expect([await reaches('node2', 'hub', 1), await reaches('hub', 'node3')]).toEqual([false, true]);
    await labOk(['heal', '--lab', name]);
    expect(await reaches('hub', 'node2')).toBe(true);
  });

  test('loses a host with all that it runs, as by a power cut, and has it back with what it kept', async () => {
    const id = await exec('node3', 'docker', 'run', '-d', '--network', 'host', 'busybox', 'sleep', '1000');
    await exec('node3', 'nft', 'add', 'table', 'ip', 'by_hand');
    await labOk(['kill', '--lab', name, 'node3']);
    expect(await reaches('hub', 'node3', 1)).toBe(false);
    expect((await run('pgrep', ['-f', id])).stdout).toBe('');
    expect(await labOk(['ls'])).toMatch(/node3 +worker +\S+ +down/);
    await labOk(['start', '--lab', name]);
    // For three seconds after the ping above the kernel asks who has the address; then it drops what has waited for the answer.
    await until('it is reached again', () => reaches('hub', 'node3', 1), 5_000);
    expect(await exec('node3', 'docker', 'ps', '-aq', '--no-trunc', '--filter', 'status=exited')).toBe(id);
    expect(await exec('node3', 'docker', 'inspect', '--format', '{{.State.Error}}', id)).toBe(
      'the machine was restarted while the container ran',
    );
    expect(await exec('node3', 'nft', 'list', 'tables')).not.toContain('by_hand');
  });

  test('reaches what the machine reaches, under the address of the machine', async () => {
    const [outside, link, range] = [`ruche-outside-${process.pid}`, `ruche${process.pid}`, '198.19.255'];
    const ip = (...lines: string[]) => succeed('ip', ['-batch', '-'], { input: `${lines.join('\n')}\n` });
    await ip(`netns add ${outside}`);
    onTestFinished(async () => void (await ip(`link delete ${link}`, `netns delete ${outside}`)));
    await ip(`link add ${link} up type veth peer eth0 netns ${outside}`, `address add ${range}.1/30 dev ${link}`);
    // As the lab does for the machine's ways out. The other end knows no way to the lab.
    await writeFile(`/proc/sys/net/ipv4/conf/${link}/forwarding`, '1');
    await succeed('ip', ['-netns', outside, '-batch', '-'], {
      input: `address add ${range}.2/30 dev eth0\nlink set eth0 up\n`,
    });
    expect(await exec('node2', 'busybox', 'ping', '-c', '1', '-W', '5', `${range}.2`)).toContain('1 packets received');
  });

  test('has its published ports on the loopback of the machine, but for those that the machine needs', async () => {
    const own = createServer((connection) => connection.end('the machine')).listen(0, '127.0.0.1');
    await once(own, 'listening');
    const taken = (own.address() as AddressInfo).port;
    const free = taken < 40_000 ? taken + 1 : taken - 1;
    const Ports = [free, taken].map((PublishedPort) => ({ TargetPort: 80, PublishedPort }));
    const Command = ['nc', '-ll', '-p', '80', '-e', 'echo', 'the lab'];
    const TaskTemplate = { ContainerSpec: { Image: 'busybox', Command } };
    await ask('hub', 'POST', '/services/create', { Name: 'published', TaskTemplate, EndpointSpec: { Ports } });
    const heard = async (port: number) =>
      (await run('busybox', ['nc', '127.0.0.1', String(port)], { input: '' })).stdout;
    await until('the port leads to the lab', async () => (await heard(free)) === 'the lab\n');
    expect(await heard(taken)).toBe('the machine');
    own.close();
  });

  test('is one swarm, which sees a host that is cut off, and is there again after a power cut of all', async () => {
    const are = (wanted: string) => async () => {
      const nodes = (await ask('hub', 'GET', '/nodes')) as Node[];
      const states = nodes.map(({ Description, Status }) => `${Description?.Hostname} ${Status.State}`);
      return states.sort().join() === wanted;
    };
    const allReady = are('hub ready,node2 ready,node3 ready');
    await until('all are ready', allReady);
    const ContainerSpec = { Image: 'busybox', Command: ['sleep', '10000'] };
    await ask('hub', 'POST', '/services/create', {
      Name: 'all',
      Mode: { Global: {} },
      TaskTemplate: { ContainerSpec },
    });
    const running = async (host: string) =>
      ((await ask(host, 'GET', '/containers/json')) as { readonly Id: string }[]).map(({ Id }) => Id).join();
    const runsEverywhere = async () => (await Promise.all(['hub', 'node2', 'node3'].map(running))).every(Boolean);
    await until('tasks run on all hosts', runsEverywhere);
    const before = await running('node3');
    await labOk(['restart', '--lab', name, 'node3']);
    expect(await running('node3')).toBe(before);
    await labOk(['partition', '--lab', name, 'node2 / hub node3']);
    await until('node2 is down', are('hub ready,node2 down,node3 ready'));
    await labOk(['heal', '--lab', name]);
    await until('all are ready', allReady);
    await labOk(['kill', '--lab', name, 'hub', 'node2', 'node3']);
    await labOk(['up', '--lab', name, '--managers', '1', '--workers', '2', '--memory', '1g', '--names', 'hub']);
    await until('all are ready', allReady);
    await until('tasks run on all hosts', runsEverywhere);
  });

  test('has a worker that comes back before its managers run what it had, but for what needs a secret', async () => {
    const docker = (host: string, ...args: string[]) => exec(host, 'docker', ...args);
    const create = ['service', 'create', '--detach', '--constraint', 'node.hostname==node3'];
    await ask('hub', 'POST', '/secrets/create', { Name: 'word', Data: btoa('open') });
    await ask('hub', 'POST', '/networks/create', { Name: 'inner', Driver: 'overlay' });
    await docker('hub', ...create, '--name', 'locked', '--secret', 'word', 'busybox', 'sleep', '10000');
    const serve = ['busybox', 'nc', '-ll', '-p', '80', '-e', 'echo', 'here'];
    await docker('hub', ...create, '--name', 'kept', '--network', 'inner', '--publish', '31080:80', ...serve);
    const running = async (service: string) => {
      const filters = encodeURIComponent(JSON.stringify({ label: [`com.docker.swarm.service.name=${service}`] }));
      const found = (await ask('node3', 'GET', `/containers/json?filters=${filters}`)) as { readonly Id: string }[];
      return found.map(({ Id }) => Id).join();
    };
    const address = addressOf(await findLab(name), { name: 'node3' });
    const answers = async () =>
      (await run('busybox', ['nc', '-w', '1', address, '31080'], { input: '' })).stdout === 'here\n';
    await until('both run', async () => (await running('locked')) !== '' && (await answers()));
    const before = await running('kept');

    await labOk(['kill', '--lab', name, 'hub', 'node3']);
    await labOk(['start', '--lab', name, 'node3']);
    await until('it serves without a manager', answers, 45_000);
    expect([await running('kept'), await running('locked')]).toEqual([before, '']);
    const { log } = pathsOf(await findLab(name), { name: 'node3' });
    await expect.poll(() => readFile(log, 'utf8')).toContain('waiting for a manager to send secret word');

    await labOk(['start', '--lab', name]);
    await until('the secret is there again', async () => (await running('locked')) !== '');
    await until('it still serves', answers);
  }, 120_000);
});

describe('a lab that was not finished', () => {
  const begin = (other: string) => {
    const args = ['dist/ruche.mjs', 'lab', 'up', '--lab', other, '--no-swarm', '--managers', '1', '--workers', '1'];
    return spawn(process.execPath, args, { stdio: 'ignore' });
  };
  const isBegun = async (other: string) =>
    (await listLabs()).some((each) => each.name === other && existsSync(pathsOf(each, { name: 'node1' }).log));

  test('is taken down whole when its builder is interrupted', async () => {
    const other = `${name}-int`;
    const building = begin(other);
    await until('daemons are started', () => isBegun(other));
    // It would be done before the next command on an idle machine.
    building.kill('SIGSTOP');
    const marks = await marksOf(other);
    expect((await lab(['down', '--lab', other])).stderr).toContain('is being built by process');
    building.kill('SIGCONT');
    building.kill('SIGINT');
    expect(await once(building, 'exit')).toEqual([1, null]);
    await expectNothingOf(marks);
  });

  test('is taken down whole by `lab down` when its builder was killed, also without its record', async () => {
    const other = `${name}-kill`;
    const building = begin(other);
    await until('daemons are started', () => isBegun(other));
    const marks = await marksOf(other);
    building.kill('SIGKILL');
    await once(building, 'exit');
    const { number } = await findLab(other);
    await writeFile(`/var/lib/ruche-lab/${number}/lab.json`, '{');
    await labOk(['down', '--lab', `damaged${number}`]);
    await expectNothingOf(marks);
  });
});

test('a lab is not left behind when the command fails that it was made for', async () => {
  const size = ['--lab', `${name}-run`, '--no-swarm', '--managers', '1', '--workers', '0'];
  const { status, stderr } = await lab(['up', ...size, '--run', 'docker ps -q && exit 3']);
  expect([status, stderr.split('\n').at(-2)]).toEqual([1, 'ruche: docker ps -q && exit 3 failed: it ended with 3']);
  expect((await listLabs()).map((each) => each.name)).not.toContain(`${name}-run`);
});

test('a terminal whose lab was taken down ends, and leaves the one alone that has its number now', async () => {
  const [first, next] = [`${name}-first`, `${name}-next`];
  const size = ['--no-swarm', '--managers', '1', '--workers', '0'];
  const attached = spawn(process.execPath, ['dist/ruche.mjs', 'lab', 'up', '--lab', first, ...size, '--attach']);
  let said = '';
  for (const output of [attached.stdout, attached.stderr]) output.on('data', (text) => (said += String(text)));
  await until('the first is up', async () => said.includes('Ctrl-C takes it down'));
  attached.kill('SIGSTOP');
  await labOk(['down', '--lab', first]);
  await labOk(['up', '--lab', next, ...size]);
  attached.kill('SIGCONT');
  expect(await once(attached, 'close')).toEqual([0, null]);
  expect(said).toContain('it was taken down from elsewhere');
  expect(await labOk(['exec', '--lab', next, 'node1', 'hostname'])).toBe('node1');
  await labOk(['down', '--lab', next]);
});
