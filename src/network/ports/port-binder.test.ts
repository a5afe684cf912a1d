import { execFileSync, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { getSystemErrorName } from 'node:util';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../base/index.ts';
import { freePort, PortHolder } from './port-binder.ts';
import { SctpPorts, type SctpPortsOptions } from './sctp-ports.ts';
import { unusedPort } from './testing.ts';

const ports = new PortHolder(new ManualClock());
afterEach(() => ports.close());

/** What a program hears that asks for a port of loopback. */
async function asking(protocol: 'tcp' | 'udp', port: number): Promise<string> {
  const socket = protocol === 'tcp' ? createServer() : createSocket('udp4');
  const begun = 'listen' in socket ? socket.listen(port, '127.0.0.1') : socket.bind(port, '127.0.0.1');
  try {
    await once(begun, 'listening');
    await new Promise<void>((resolve) => socket.close(() => resolve()));
    return 'gets it';
  } catch (error) {
    return String(error);
  }
}

test.each([
  'tcp',
  'udp',
] as const)('a program gets no %s port that is held, and one that is no longer', async (protocol) => {
  const port = unusedPort();
  expect(await ports.keep([`${protocol}/${port}`])).toEqual([]);
  expect(await ports.keep([`${protocol}/${port}`])).toEqual([]);
  expect(await asking(protocol, port)).toContain('EADDRINUSE');
  expect(await ports.keep([])).toEqual([]);
  await expect.poll(() => asking(protocol, port)).toBe('gets it');
});

test('a port that a program has is not held, on whatever address it listens', async () => {
  const port = unusedPort();
  const program = createServer().listen(port, '127.0.0.1');
  await once(program, 'listening');
  expect(await ports.keep([`tcp/${port}`, `sctp/${port}`])).toEqual([`tcp/${port}`]);
  await new Promise((resolve) => program.close(resolve));
  // The kernel lets go of it when a program that another thread is starting has, too.
  await expect.poll(() => ports.keep([`tcp/${port}`])).toEqual([]);
});

test('a client over IPv4 is refused: the kernel leads it to a task, or nobody does', async () => {
  const port = unusedPort();
  await ports.keep([`tcp/${port}`]);
  const client = connect(port, '127.0.0.1');
  client.on('error', () => undefined);
  await once(client, 'close');
});

test.each(['tcp', 'udp'] as const)('a free %s port is one that a program can get', async (protocol) => {
  const port = await freePort(protocol);
  expect(port).toBeGreaterThan(1_023);
  await expect.poll(() => asking(protocol, port)).toBe('gets it');
});

/** The protocol that stands in for sctp: every kernel has it, and Node.js can ask for its ports. */
const TCP = 6;

function holderOf(options: SctpPortsOptions): PortHolder {
  const holder = new PortHolder(new ManualClock(), new SctpPorts(options));
  onTestFinished(() => holder.close());
  return holder;
}

test('ports of sctp, for which tcp stands in, are held as they come and go, and all are free once it has closed', async () => {
  const holder = holderOf({ protocol: TCP });
  const [first, second] = [unusedPort(), unusedPort()];
  expect(await holder.keep([`sctp/${first}`])).toEqual([]);
  expect(await holder.keep([`sctp/${first}`, `sctp/${second}`])).toEqual([]);
  for (const port of [first, second]) expect(await asking('tcp', port)).toContain('EADDRINUSE');
  expect(await holder.keep([`sctp/${second}`])).toEqual([]);
  expect(await asking('tcp', first)).toBe('gets it');
  expect(await asking('tcp', second)).toContain('EADDRINUSE');
  await holder.close();
  expect(await asking('tcp', second)).toBe('gets it');
});

test('one that a program has stays its own, and is held once it has let go', async () => {
  const holder = holderOf({ protocol: TCP });
  const [port, other] = [unusedPort(), unusedPort()];
  const program = holderOf({ protocol: TCP });
  await program.keep([`sctp/${port}`]);
  expect(await holder.keep([`sctp/${port}`, `sctp/${other}`])).toEqual([`sctp/${port}`]);
  expect(await asking('tcp', other)).toContain('EADDRINUSE');
  await program.keep([]);
  expect(await holder.keep([`sctp/${port}`])).toEqual([]);
  expect(await asking('tcp', port)).toContain('EADDRINUSE');
});

test('they are free when the process that had them held is killed', async () => {
  const port = unusedPort();
  const from = JSON.stringify(new URL('./sctp-ports.ts', import.meta.url));
  const script = `console.log(await new (await import(${from})).SctpPorts({ protocol: ${TCP} }).keep([${port}]))`;
  const keeper = spawn(process.execPath, ['--input-type=module', '--eval', script]);
  onTestFinished(() => void keeper.kill('SIGKILL'));
  await once(keeper.stdout, 'data');
  expect(await asking('tcp', port)).toContain('EADDRINUSE');
  keeper.kill('SIGKILL');
  await expect.poll(() => asking('tcp', port), { timeout: 20_000 }).toBe('gets it');
}, 60_000);

/** What a program hears that asks for a port of sctp. */
function askingForSctp(port: number): string {
  const script =
    'socket(S, AF_INET, SOCK_STREAM, 132) && bind(S, sockaddr_in(shift, INADDR_LOOPBACK)) and $! = 0; print $! + 0';
  const errno = Number(execFileSync('perl', ['-MSocket', '-e', script, String(port)]));
  return errno === 0 ? 'gets it' : getSystemErrorName(-errno);
}

const hasSctp = askingForSctp(0) !== 'EPROTONOSUPPORT';
const sctpTest = hasSctp
  ? 'a program gets no port of sctp that is held, and one that is no longer'
  : 'this kernel lacks sctp: none of its ports was held, and they are published all the same';
test(sctpTest, async () => {
  const port = unusedPort();
  expect(await ports.keep([`sctp/${port}`])).toEqual([]);
  expect(askingForSctp(port)).toBe(hasSctp ? 'EADDRINUSE' : 'EPROTONOSUPPORT');
  expect(await ports.keep([])).toEqual([]);
  expect(askingForSctp(port)).toBe(hasSctp ? 'gets it' : 'EPROTONOSUPPORT');
});

test('without perl a port of sctp stays with the program that the kernel lists for it, as long as it does', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-sctp-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const list = join(directory, 'eps');
  const holder = holderOf({ perl: join(directory, 'perl'), listPath: list });
  const taken = () => holder.keep(['sctp/3868', 'sctp/10']);
  expect(await taken()).toEqual([]);
  const names = ' ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS\n';
  await writeFile(
    list,
    `${names}ffff88017e0a0200 ffff880299f7fa00 2   10  29   3868      0 21130 10.0.0.1 10.0.1.1 \n`,
  );
  expect(await taken()).toEqual(['sctp/3868']);
  await writeFile(list, names);
  expect(await taken()).toEqual([]);
});

/** A perl in which this call fails so. */
const failing = (call: string, errno: number) =>
  `#!/bin/sh\nexec perl -e 'BEGIN { *CORE::GLOBAL::${call} = sub { $! = ${errno}; 0 } }' "$@"`;

test.each([
  ['may have no socket', failing('socket', constants.errno.EACCES), 0o700, 'no socket: EACCES'],
  ['can’t bind', failing('bind', constants.errno.ENOMEM), 0o700, 'port 10: ENOMEM'],
  ['ends', '#!/bin/sh', 0o700, 'ended'],
  ['can’t be started', '', 0o600, 'EACCES'],
])('so it is where perl %s, as the log says once', async (_what, text, mode, why) => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-sctp-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const [perl, listPath] = [join(directory, 'perl'), join(directory, 'eps')];
  // By another process: a file that this one has open for writing while it forks can't be run.
  execFileSync('sh', ['-c', 'cat > "$0"', perl], { input: text });
  await chmod(perl, mode);
  await writeFile(listPath, 'LPORT\n3868\n');
  const warnings: unknown[] = [];
  const holder = holderOf({ protocol: TCP, perl, listPath, log: { warn: ({ error }) => warnings.push(error) } });
  for (const _time of [1, 2]) expect(await holder.keep(['sctp/10', 'sctp/3868'])).toEqual(['sctp/3868']);
  expect(warnings).toEqual([expect.stringContaining(why)]);
});
