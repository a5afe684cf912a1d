import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { machineNameServers } from '../../../src/network/dns/resolv-conf.ts';
import { NAME_SERVER } from '../../../src/network/index.ts';
import { ownerOf } from '../../../src/node/runtime/embedded/embedded.ts';
import { findHelperProcesses } from '../../../src/os/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { askByStream, askSteadily } from '../../support/http-poller.ts';
import { OwnNetwork } from '../../support/network.ts';
import { startService } from '../../support/services.ts';
import { startUpstream, UPSTREAM_ANSWER } from '../../support/upstream-dns.ts';

/** Whom `web` wants to be asked. */
const CHOSEN_SERVER = '192.0.2.53';
/** Whom `hidden` wants to be asked: nobody outside its network reaches it. */
const OWN_SERVER = '10.216.0.53';

let network: OwnNetwork;
let daemon: Daemon;
/** That of the task of a service. */
let namespaceOf: (service: string) => Promise<string>;
let keepers: () => Promise<readonly number[]>;
beforeAll(async () => {
  network = await OwnNetwork.make();
  daemon = await Daemon.start({ engine: 'embedded', network });
  const owner = ownerOf(join(daemon.directory, 'state'));
  keepers = () => findHelperProcesses('netd', join(daemon.directory, 'run', `${owner}-keeper.sock`));
  await importBusybox(daemon);
  await daemon.initSwarm();
  // Before the node hears of any network.
  await startService(daemon, 'plain');
  await daemon.dockerOk(['network', 'create', '-d', 'overlay', '--subnet', '10.215.0.0/24', 'demo']);
  await startService(daemon, 'web', { flags: ['--network', 'demo', '--dns', CHOSEN_SERVER] });
  await daemon.dockerOk(['network', 'create', '-d', 'overlay', '--internal', '--subnet', '10.216.0.0/24', 'inner']);
  await startService(daemon, 'asker', { flags: ['--network', 'demo'] });
  await startService(daemon, 'hidden', { flags: ['--network', 'inner', '--dns', OWN_SERVER] });
  namespaceOf = async (service) => `${owner}-${await daemon.dockerOk(['service', 'ps', '-q', '--no-trunc', service])}`;
});
afterAll(async () => {
  await daemon?.dispose();
  await network?.dispose();
});

const ask = async (service: string, name: string) => askSteadily(await namespaceOf(service), NAME_SERVER, name);

/** The same program, but for what it calls that of its keeper. */
async function makeOther(): Promise<string> {
  const text = await readFile('dist/ruche.mjs', 'utf8');
  const other = text.replace(/(?<=\bnetd:\{id:\\")[0-9a-f]{12}(?=\\")/, 'of another version');
  if (other === text) throw new Error('the bundle names no program for its keeper');
  const file = join(daemon.directory, 'other.mjs');
  await writeFile(file, other);
  return file;
}

const untilAnother = (than: number | undefined) =>
  until('another answers alone', async () => {
    const [pid, ...others] = await keepers();
    return pid !== undefined && pid !== than && others.length === 0;
  });

test('a container shows where others find it, and asks a name server in its own network by itself', async () => {
  const [id = ''] = (await daemon.dockerOk(['ps', '-q', '--filter', 'network=inner'])).split('\n');
  const format = '{{range $name, $network := .NetworkSettings.Networks}}{{$name}} {{$network.IPAddress}}{{end}}';
  const shown = await daemon.dockerOk(['inspect', '--format', format, id]);
  const { stdout } = await run('ip', ['netns', 'exec', await namespaceOf('hidden'), 'hostname', '-I']);
  expect(shown.split(' ')[0]).toBe('inner');
  expect(stdout.split(' ')).toContain(shown.split(' ')[1]);
  const asked = await daemon.dockerOk(['exec', id, 'cat', '/etc/resolv.conf']);
  expect(asked.match(/^nameserver .*$/gm)).toEqual([`nameserver ${OWN_SERVER}`]);
});

/** Time for a daemon to begin where many others want the processor: see `Daemon.launch`. */
const BEGIN_MS = 120_000;

test(
  'no question is lost while a daemon dies and another begins',
  async () => {
    const end = await ask('asker', 'web');
    const first = await keepers();
    expect(first).toHaveLength(1);
    await daemon.kill();
    await daemon.launch();
    expect(await keepers()).toEqual(first);
    expect(await end()).toMatchObject({ lost: 0, answers: ['10.215.0.2'] });
  },
  BEGIN_MS,
);

test(
  'nor while a daemon stops and one of another version begins, which has questions answered by its own program',
  async () => {
    const other = await makeOther();
    const end = await ask('asker', 'web');
    const [first] = await keepers();
    await daemon.stop();
    await daemon.launch(other);
    await untilAnother(first);
    expect(await end()).toMatchObject({ lost: 0, answers: ['10.215.0.2'] });
  },
  BEGIN_MS,
);

test('a question on a connection is answered there; a container has the name of its host', async () => {
  const asker = await namespaceOf('asker');
  expect(await askByStream(asker, NAME_SERVER, 'web')).toBe('10.215.0.2');
  const container = await daemon.dockerOk(['ps', '-q', '--filter', 'name=web[.]']);
  const task = await askByStream(asker, NAME_SERVER, 'tasks.web');
  expect(task).toMatch(/^10\.215\.0\.\d+$/);
  expect(await askByStream(asker, NAME_SERVER, container)).toBe(task);
  const [own, pinged] = (
    await daemon.dockerOk(['exec', container, 'sh', '-c', 'hostname -i; ping -c 1 -W 5 asker'])
  ).split('\n');
  expect(own).toBe(task);
  expect(pinged).toContain('PING asker (10.215.0.');
});

test('other names are asked for where the machine asks, also when that is itself, or where the service says, but not for tasks of internal networks', async () => {
  const [server] = await machineNameServers();
  if (server === undefined) throw new Error('this machine has no name server in its resolv.conf');
  for (const [address, answer] of [
    [server.address, UPSTREAM_ANSWER],
    [CHOSEN_SERVER, '192.0.2.78'],
  ] as const) {
    await succeed('ip', ['-n', network.name, 'address', 'add', address, 'dev', 'lo']);
    const upstream = await startUpstream(network.name, address, answer);
    onTestFinished(() => void upstream.kill());
  }
  const ends = [];
  for (const service of ['asker', 'hidden', 'web']) ends.push(await ask(service, 'example.org'));
  const [open, hidden, choosing] = await Promise.all(ends.map((end) => end()));
  // Its task is in no network at all.
  const plain = await daemon.dockerOk(['ps', '-q', '--filter', 'name=plain']);
  expect(await daemon.dockerOk(['exec', plain, 'nslookup', '-type=a', 'example.org'])).toContain(UPSTREAM_ANSWER);
  expect(open).toMatchObject({ lost: 0, answers: [UPSTREAM_ANSWER] });
  expect(choosing).toMatchObject({ lost: 0, answers: ['192.0.2.78'] });
  expect(hidden?.lost).toBe(0);
  expect(hidden?.answers).not.toContain(UPSTREAM_ANSWER);
});

test('whoever answers is replaced at once when it dies, and ends when the node leaves', async () => {
  const [pid = 0] = await keepers();
  process.kill(pid, 'SIGKILL');
  await untilAnother(pid);
  const asker = await namespaceOf('asker');
  await until('it answers', async () => (await askByStream(asker, NAME_SERVER, 'web')) === '10.215.0.2');
  await daemon.dockerOk(['swarm', 'leave', '--force']);
  await until('there is none', async () => (await keepers()).length === 0);
});
