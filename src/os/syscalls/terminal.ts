import { closeSync, constants, openSync } from 'node:fs';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { type ChildProcess, spawn } from '../exec.ts';
import { errorCode } from '../processes.ts';
import { Descriptor } from './descriptor.ts';
import { acceptDescriptor, listenAt } from './descriptor-passing.ts';
import { call, native } from './native.ts';

const TIOCSWINSZ = 0x5414n;
const FIONBIO = 0x5421n;
const TIOCGPTPEER = 0x5441n;
const TCSANOW = 0;
const O_CLOEXEC = 0o2000000;
/** The size of `struct termios`, and the offset of its field `c_oflag`. */
const TERMIOS_BYTES = 60;
const OUTPUT_FLAGS_OFFSET = 4;
/** The size of the kernel's buffer for a terminal. */
const READ_BYTES = 4096;

/** The master side of a pseudo-terminal. */
export class Terminal extends Descriptor {
  /** It ends when the program has exited, and that closes the terminal. */
  readonly output = Readable.from(this.#chunks(), { objectMode: false });
  #isEnding = false;
  #wakeReader: (() => void) | undefined;

  /** @param fd A master that does not block. The default is a new one. */
  constructor(fd = openSync('/dev/ptmx', constants.O_RDWR | constants.O_NOCTTY | constants.O_NONBLOCK)) {
    super(fd);
  }

  /**
   * Starts a program in a new session, with this as its controlling terminal, which then passes all bytes unchanged and has no
   * echo. If that throws, the terminal is closed.
   */
  spawn(file: string, args: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
    let peer: number | undefined;
    try {
      this.#makeRaw();
      call('unlockpt', this.fd);
      peer = call('ioctl', this.fd, TIOCGPTPEER, BigInt(constants.O_RDWR | constants.O_NOCTTY | O_CLOEXEC));
      // Only the child itself can take a controlling terminal. setsid does that, and then becomes the program.
      return spawn('setsid', ['--ctty', file, ...args], { stdio: [peer, peer, peer], env });
    } catch (error) {
      this.close();
      throw error;
    } finally {
      if (peer !== undefined) closeSync(peer);
    }
  }

  /** Does nothing once the terminal is closed. */
  resize(rows: number, columns: number): void {
    if (!this.isClosed) call('ioctl', this.fd, TIOCSWINSZ, Uint16Array.of(rows, columns, 0, 0));
  }

  /** Ends the output once all of it has been read, even if a process still has the other side open. */
  endWhenEmpty(): void {
    this.#isEnding = true;
    this.#wakeReader?.();
  }

  #makeRaw(): void {
    const settings = Buffer.alloc(TERMIOS_BYTES);
    call('tcgetattr', this.fd, settings);
    native().functions.cfmakeraw(settings);
    // runc turns the processing of output back on, so every single translation must be off.
    settings.writeUInt32LE(0, OUTPUT_FLAGS_OFFSET);
    call('tcsetattr', this.fd, TCSANOW, settings);
  }

  async *#chunks(): AsyncGenerator<Buffer> {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    try {
      for (let length = await this.#next(buffer); length > 0; length = await this.#next(buffer))
        yield Buffer.copyBytesFrom(buffer, 0, length);
    } catch (error) {
      // Linux reports EIO after the last byte, once no process has the other side open.
      if (errorCode(error) !== 'EIO' && !this.isClosed) throw error;
    } finally {
      this.close();
    }
  }

  async #next(buffer: Buffer): Promise<number> {
    while (!this.#isEnding) {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      this.#wakeReader = resolve;
      this.until('readable').then(resolve, reject);
      await promise;
      const length = this.tryRead(buffer);
      if (length !== undefined) return length;
    }
    await setImmediate();
    return this.tryRead(buffer) ?? 0;
  }
}

/** The socket to which a container runtime sends the master of a terminal that it has created. */
export class TerminalReceiver extends Descriptor {
  constructor(path: string) {
    super(listenAt(path));
  }

  /** Throws unless the terminal has been sent already. */
  take(): Terminal {
    const terminal = new Terminal(acceptDescriptor(this.fd));
    call('ioctl', terminal.fd, FIONBIO, Int32Array.of(1));
    return terminal;
  }
}
