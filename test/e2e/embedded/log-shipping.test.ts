// Ships logs to a real rsyslog, which is the node's default, while the collector and the daemon fail.
import { spawn } from 'node:child_process';
import { mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { killAndWait } from '../../support/log-collector.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { suspendProcess } from '../../support/suspend.ts';

const POLL = { interval: 250 };
const logOptions = { 'syslog-address': 'tcp://127.0.0.1:5514', 'syslog-format': 'rfc5424micro', tag: '{{.Name}}' };

let network: NetworkNamespace;
let fixture: DaemonFixture;

beforeAll(async () => {
  network = await NetworkNamespace.create();
  const configuration = { logDriver: 'syslog', logOptions, metricsAddress: '9323', defaultNetwork: 'none' };
  fixture = await createDaemonFixture('embedded', { network, configuration });
});

afterAll(() => fixture?.dispose());

const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
const inNetwork = (...command: string[]) => succeed('env', [...network.nsenterPrefix, ...command]);

async function metric(name: string): Promise<number> {
  const text = await inNetwork('curl', '-fsS', '--noproxy', '*', '127.0.0.1:9323/metrics');
  return Number(new RegExp(`^ruche_log_${name}_total{driver="syslog"} (.*)`, 'm').exec(text)?.[1]);
}

async function startRsyslog() {
  const directory = await mkdtemp(`${fixture.daemon.directory}/r`);
  const configuration = `module(load="imptcp") input(type="imptcp" port="5514" address="127.0.0.1")
    module(load="imuxsock" SysSock.Name="${directory}/socket")
    main_queue(queue.workerThreads="1")
    template(name="file" type="string" string="${directory}/%programname%.%pri-text%")
    template(name="line" type="string" string="%msg%\\n")
    action(type="omfile" dynaFile="file" template="line")\n`;
  await writeFile(`${directory}/conf`, configuration);
  const command = ['/usr/sbin/rsyslogd', '-n', '-iNONE', '-f', `${directory}/conf`];
  const child = spawn('env', [...network.nsenterPrefix, ...command], { stdio: 'ignore' });
  onTestFinished(() => killAndWait(child));
  await expect.poll(() => inNetwork('ss', '-ltn'), POLL).toContain(':5514');
  const read = async (tag: string, priority = 'daemon.info') =>
    (await readFile(`${directory}/${tag}.${priority}`, 'utf8')).trim().split('\n');
  const expectNumbers = async (tag: string, length: number) => {
    const countMissing = async () => {
      const received = new Set(await read(tag));
      return Array.from({ length }, (_, index) => String(index + 1)).filter((line) => !received.has(line)).length;
    };
    await expect.poll(countMissing, POLL).toBe(0);
  };
  return {
    child,
    read,
    expectNumbers,
    socket: `${directory}/socket`,
    suspend: () => suspendProcess(Number(child.pid)),
  };
}

test("ships a service's log with the node's default driver, and keeps it readable", async () => {
  const rsyslog = await startRsyslog();
  await fixture.daemon.initSwarm();
  const ContainerSpec = { Image: 'busybox', Init: true, Args: ['sh', '-c', 'echo out; echo err >&2; sleep 999'] };
  const TaskTemplate = { ContainerSpec, LogDriver: { Options: { tag: 'web' } } };
  await fixture.daemon.call('POST', '/services/create', { Name: 'web', TaskTemplate });
  await expect.poll(() => rsyslog.read('web'), POLL).toEqual(['out']);
  await expect.poll(() => rsyslog.read('web', 'daemon.err'), POLL).toEqual(['err']);
  await expect.poll(() => docker('service', 'logs', '--raw', 'web'), POLL).toBe('out');
  expect(await docker('info', '--format', '{{.LoggingDriver}}')).toBe('syslog');
  const config = await docker('inspect', '--format', '{{json .HostConfig.LogConfig}}', await docker('ps', '-q'));
  expect(JSON.parse(config)).toEqual({ Type: 'syslog', Config: { ...logOptions, tag: 'web' } });
  await docker('swarm', 'leave', '--force');
  await expect.poll(() => metric('shipped_lines'), POLL).toBe(2);
});

test('ships to a Unix datagram socket', async () => {
  const rsyslog = await startRsyslog();
  const options = ['--log-opt', `syslog-address=unixgram://${rsyslog.socket}`, '--log-opt', 'syslog-format='];
  await docker('run', '--rm', '--name', 'local', ...options, 'busybox', 'seq', '5000');
  await expect.poll(() => rsyslog.read('local'), POLL).toHaveLength(5000);
});

test('keeps the log of a removed container through an outage and a crash of the daemon', async () => {
  await docker('run', '--rm', '--name', 'gone', 'busybox', 'seq', '1000');
  await expect.poll(() => metric('shipping_failures'), POLL).toBeGreaterThan(0);
  await fixture.daemon.kill();
  await fixture.daemon.launch();
  await (await startRsyslog()).expectNumbers('gone', 1000);
  await expect.poll(() => readdir(`${fixture.daemon.directory}/state/engine/log-shipping`), POLL).toEqual([]);
});

test.for(['resumes', 'is killed', 'outlives the daemon'])(
  'neither blocks nor loses lines if the collector stops reading and %s',
  async (outcome) => {
    let rsyslog = await startRsyslog();
    await rsyslog.suspend();
    // The messages have 12 MB, which is more than the socket buffers hold.
    const tag = outcome.replaceAll(' ', '-');
    expect(await docker('wait', await docker('run', '-d', '--name', tag, 'busybox', 'seq', '150000'))).toBe('0');
    await expect.poll(() => inNetwork('ss', '-tn'), POLL).toMatch(/ESTAB.*:5514/);
    if (outcome === 'is killed') {
      await killAndWait(rsyslog.child);
      rsyslog = await startRsyslog();
    } else if (outcome === 'outlives the daemon') {
      await fixture.daemon.kill();
      await fixture.daemon.launch();
    }
    rsyslog.child.kill('SIGCONT');
    await rsyslog.expectNumbers(tag, 150_000);
  },
);

test('continues from the saved position after restarts of the daemon and the container', async () => {
  const rsyslog = await startRsyslog();
  await docker(
    'run',
    '-d',
    '--name',
    'steps',
    'busybox',
    'sh',
    '-c',
    'trap "echo b" USR1; echo a; while :; do sleep 999 & wait; done',
  );
  const pid = Number(await docker('inspect', '--format', '{{.State.Pid}}', 'steps'));
  await expect.poll(() => rsyslog.read('steps'), POLL).toEqual(['a']);
  await fixture.daemon.stop();
  process.kill(pid, 'SIGUSR1');
  await fixture.daemon.launch();
  await expect.poll(() => rsyslog.read('steps'), POLL).toEqual(['a', 'b']);
  await docker('restart', '-t', '0', 'steps');
  await expect.poll(() => rsyslog.read('steps'), POLL).toEqual(['a', 'b', 'a']);
});

test('counts the files that were rotated away while the daemon was down', async () => {
  expect(await metric('dropped_bytes')).toBe(0);
  const { daemon } = fixture;
  const directory = await mkdtemp(`${daemon.directory}/g`);
  // A round writes about 10 KiB, so the last container rotates only once and loses nothing.
  const containers = { running: [8, 999], exited: [8, 0], intact: [2, 999] };
  for (const [name, [rounds, seconds]] of Object.entries(containers)) {
    const script = `until [ -e /g/go ]; do usleep 100000; done
      for i in $(seq ${rounds}); do seq 200; usleep 200000; done; touch /g/${name}; sleep ${seconds}`;
    await docker(
      'run',
      '-d',
      '--name',
      name,
      '-v',
      `${directory}:/g`,
      '--log-opt',
      'cache-max-size=16k',
      'busybox',
      'sh',
      '-c',
      script,
    );
  }
  await daemon.kill();
  await writeFile(`${directory}/go`, '');
  await expect.poll(() => readdir(directory), POLL).toHaveLength(4);
  await daemon.launch();
  await expect.poll(() => metric('dropped_bytes'), POLL).toBe(2 * 16_384);
  await (await startRsyslog()).expectNumbers('intact', 200);
});

test('counts what rotation deletes during an outage', async () => {
  const before = await metric('dropped_bytes');
  await docker(
    'run',
    '-d',
    '--log-opt',
    'cache-max-size=16k',
    'busybox',
    'sh',
    '-c',
    'while seq 200; do usleep 20000; done',
  );
  await expect.poll(() => metric('dropped_bytes'), POLL).toBeGreaterThan(before);
});
