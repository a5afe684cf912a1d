import type { Readable } from 'node:stream';
import { type ChildProcessByStdio, spawn } from '../../../os/index.ts';
import type { OutputFrame } from '../../interface/exec.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import { TOOL_ENVIRONMENT } from '../host/command.ts';
import type { AttachedRun } from './attached-run.ts';

/** Larger than the monitor's packets, which contain up to 8 KiB and one byte that identifies the stream. */
const PACKET_BYTES = 65_536;
const STDOUT = 2;
const CONNECTED = 'starting data transfer loop';

/**
 * Reads the output of a container without a log from its monitor's socket. Node.js does not support SOCK_SEQPACKET, so
 * socat relays the data. A slow client applies backpressure to the container, as a pipe would.
 *
 * A client that attaches before the start connects once the monitor is up and before the init process starts.
 */
export class AttachedOutput {
  readonly #container: Container;
  readonly #run: AttachedRun;
  readonly #packets: Buffer[] = [];
  readonly #parser = new PacketDumpParser((line) => {
    this.#isConnected ||= line.includes(CONNECTED);
  });
  readonly #release: () => void;
  #relay: ChildProcessByStdio<null, null, Readable> | undefined;
  #text: AsyncIterator<string> | undefined;
  #isConnected = false;

  constructor(container: Container, run: AttachedRun) {
    this.#container = container;
    this.#run = run;
    this.#release = container.beforeStart(() => this.connect());
  }

  /** Resolves once no later output can be missed. Rejects if the monitor does not accept the connection. */
  async connect(): Promise<void> {
    if (this.#relay !== undefined) return;
    const socat = ['socat', '-d', '-d', '-u', '-x', '-b', String(PACKET_BYTES)];
    const args = ['-eL', ...socat, 'UNIX-CONNECT:attach,type=5', '/dev/null'];
    // Use line buffering, because socat otherwise writes one byte at a time: 5 MB takes 0.4 s instead of 6 s. Run in
    // the bundle directory, because the absolute path may be too long for a socket address.
    const relay = spawn('stdbuf', args, {
      cwd: this.#container.bundle,
      stdio: ['ignore', 'ignore', 'pipe'],
      env: TOOL_ENVIRONMENT,
    });
    this.#relay = relay;
    let failure: Error | undefined;
    relay.on('error', (cause) => {
      failure = cause;
    });
    relay.stderr.setEncoding('utf8');
    this.#text = relay.stderr[Symbol.asyncIterator]() as AsyncIterator<string>; // The encoding set above makes the chunks strings.
    while (!this.#isConnected) {
      if (await this.#read()) continue;
      throw embeddedError('engine-tool-failed', {
        tool: 'socat',
        reason: 'the monitor did not accept the connection',
        cause: failure,
      });
    }
  }

  /** Yields output until the run ends. */
  async *frames(signal: AbortSignal): AsyncGenerator<OutputFrame> {
    await this.#container.waitUntil(() => this.#relay !== undefined || this.#run.hasEnded, signal);
    if (this.#relay === undefined) return;
    do {
      for (let packet = this.#packets.shift(); packet !== undefined; packet = this.#packets.shift())
        yield { stream: packet[0] === STDOUT ? 'stdout' : 'stderr', bytes: packet.subarray(1) };
    } while (await this.#read());
  }

  close(): void {
    this.#release();
    this.#relay?.kill();
    this.#relay?.stderr.destroy();
  }

  /** Reads the next chunk of socat's output. Returns false at EOF. */
  async #read(): Promise<boolean> {
    const next = await this.#text?.next();
    if (next === undefined || next.done) return false;
    this.#packets.push(...this.#parser.push(next.value));
    return true;
  }
}

const HEADER = /^[<>] \S+ \S+ +length=(\d+) /;

/**
 * Parses packets from the hex dump of `socat -x`, which is the only output that preserves packet boundaries. Each
 * packet has a header and lines of hex bytes:
 *
 * `> DATE TIME length=N from=A to=B`
 * ` 02 68 69 0a`
 *
 * Log lines from socat, which start with a date, go to `onNotice`.
 */
export class PacketDumpParser {
  readonly #onNotice: (line: string) => void;
  #partialLine = '';
  #remainingBytes = 0;
  #chunks: Buffer[] = [];

  constructor(onNotice: (line: string) => void = () => undefined) {
    this.#onNotice = onNotice;
  }

  /** Consumes the next chunk of text and returns the packets that it completes. */
  push(text: string): Buffer[] {
    const lines = (this.#partialLine + text).split('\n');
    this.#partialLine = lines.pop() ?? '';
    return lines.flatMap((line) => this.#parseLine(line) ?? []);
  }

  #parseLine(line: string): Buffer | undefined {
    const length = HEADER.exec(line)?.[1];
    if (length !== undefined) {
      this.#remainingBytes = Number(length);
      this.#chunks = [];
      return undefined;
    }
    if (!line.startsWith(' ')) {
      if (line !== '') this.#onNotice(line);
      return undefined;
    }
    const bytes = Buffer.from(line.replaceAll(' ', ''), 'hex');
    this.#chunks.push(bytes);
    this.#remainingBytes -= bytes.length;
    return this.#remainingBytes === 0 ? Buffer.concat(this.#chunks) : undefined;
  }
}
