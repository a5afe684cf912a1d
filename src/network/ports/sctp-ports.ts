import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { getSystemErrorName } from 'node:util';
import { messageOf } from '../../base/index.ts';

const { EACCES, EADDRINUSE, EPROTONOSUPPORT } = constants.errno;

/**
 * For each line of ports that it reads it holds these and no others, and writes a line: `PORT:ERRNO` of each that it has not got, and last
 * `socket:ERRNO` where it gets no socket at all. It ends with its input. Without modules, which a small perl lacks, so with the numbers of Linux: a stream
 * (1) of IPv6 (10) that is not for that alone (41, 26), or else of IPv4 (2).
 */
const SCRIPT = String.raw`$| = 1; my $protocol = shift; my %held;
while (<STDIN>) {
  my @ports = split; my @failed;
  %held = map { $held{$_} ? ($_, $held{$_}) : () } @ports;
  for my $port (grep { !$held{$_} } @ports) {
    my $socket; my $family = 10;
    if (socket $socket, $family, 1, $protocol) { setsockopt $socket, 41, 26, 0 }
    elsif (!socket $socket, $family = 2, 1, $protocol) { push @failed, "socket:" . ($! + 0); last }
    if (bind $socket, pack 'S n x24', $family, $port) { $held{$port} = $socket }
    else { push @failed, "$port:" . ($! + 0) }
  }
  print "@failed\n";
}`;

export interface SctpPortsOptions {
  /** Instead of the number of sctp. */
  readonly protocol?: number;
  /** Instead of the machine's. */
  readonly perl?: string;
  /** Instead of where the kernel lists the sockets of sctp that listen; that is not there without the protocol. */
  readonly listPath?: string;
  /** Hears why ports are not held, unless it is for want of perl or the protocol. */
  readonly log?: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
}

interface Binder {
  readonly child: ChildProcessByStdio<Writable, Readable, null>;
  readonly answers: AsyncIterator<string, undefined>;
}

/**
 * Holds ports of sctp. Node.js has no such sockets, so a child has them, as long as there are any and this process lives. Without perl or the
 * protocol, and where the child fails, none is held: they are published all the same.
 */
export class SctpPorts {
  readonly #options: SctpPortsOptions;
  #binder: Binder | undefined;
  /** Why holding failed last: it is tried with each change, and the same is told once. */
  #failure: string | undefined;

  constructor(options: SctpPortsOptions = {}) {
    this.#options = options;
  }

  /** Holds these from now on, and no others. Gives those that programs have. One call at a time. */
  async keep(ports: readonly number[]): Promise<readonly number[]> {
    const { listPath = '/proc/net/sctp/eps' } = this.#options;
    const taken = ports.length === 0 ? undefined : await this.#hold(ports);
    if (taken !== undefined) return taken;
    await this.close();
    const listed = ports.length === 0 ? [] : await listedPorts(listPath);
    return ports.filter((port) => listed.includes(port));
  }

  /** Resolves when all ports are free. */
  async close(): Promise<void> {
    const child = this.#binder?.child;
    this.#binder = undefined;
    if (child?.kill('SIGKILL')) await once(child, 'exit');
  }

  /** As `#bind`, and nothing where that fails: no change of the node's networks is to wait for it. */
  async #hold(ports: readonly number[]): Promise<readonly number[] | undefined> {
    try {
      const taken = await this.#bind(ports);
      this.#failure = undefined;
      return taken;
    } catch (cause) {
      const error = messageOf(cause);
      if (error !== this.#failure) this.#options.log?.warn({ error }, 'published ports of sctp are not held');
      this.#failure = error;
      return undefined;
    }
  }

  /** Gives those that programs have; nothing where this machine can hold none. */
  async #bind(ports: readonly number[]): Promise<readonly number[] | undefined> {
    this.#binder ??= await this.#start();
    if (this.#binder === undefined) return undefined;
    const { child, answers } = this.#binder;
    child.stdin.write(`${ports.join(' ')}\n`);
    const { value: answer } = await answers.next();
    if (answer === undefined) throw new Error('the process that holds ports of sctp ended');
    const taken: number[] = [];
    for (const [, port, errno] of answer.matchAll(/(\w+):(\d+)/g)) {
      if (Number(errno) === EPROTONOSUPPORT) return undefined;
      const why = getSystemErrorName(-Number(errno));
      if (port === 'socket') throw new Error(`no socket: ${why}`);
      if (![EADDRINUSE, EACCES].includes(Number(errno))) throw new Error(`port ${port}: ${why}`);
      taken.push(Number(port));
    }
    return taken;
  }

  /** Nothing without perl. */
  async #start(): Promise<Binder | undefined> {
    const { perl = 'perl', protocol = 132 } = this.#options;
    const child = spawn(perl, ['-e', SCRIPT, String(protocol)], { stdio: ['pipe', 'pipe', 'ignore'] });
    try {
      await once(child, 'spawn');
    } catch (error) {
      if (isNotThere(error)) return undefined;
      throw error;
    }
    // One that has ended is told of by the end of its answers.
    child.stdin.on('error', () => undefined);
    child.once('exit', () => {
      if (this.#binder?.child === child) this.#binder = undefined;
    });
    return { child, answers: createInterface({ input: child.stdout })[Symbol.asyncIterator]() };
  }
}

async function listedPorts(path: string): Promise<readonly number[]> {
  const text = await readFile(path, 'utf8').catch((error: unknown) => {
    if (isNotThere(error)) return '';
    throw error;
  });
  const [names = [], ...rows] = text
    .trim()
    .split('\n')
    .map((line) => line.trim().split(/\s+/));
  const at = names.indexOf('LPORT');
  return rows.map((row) => Number(row[at]));
}

function isNotThere(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOENT';
}
