import { Agent, type RequestOptions } from 'node:http';
import { connect, isIP, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { assert, formatShellArgument } from '../base/index.ts';
import { COMMAND } from '../contract/index.ts';
import { type ChildProcess, describeExit, spawn, waitForExit } from '../os/index.ts';
import type { DaemonAddress, RemoteAddress } from './address.ts';
import { clientError } from './errors.ts';

/** After this long without data, TCP starts to check the connection. A stream to a machine that has vanished then fails. */
const KEEPALIVE_MS = 15_000;

const agents = new WeakMap<RemoteAddress, Agent>();

/** Returns the options with which `http.request` reaches a daemon. Connections to one address object are reused. */
export function connectionOptions(address: DaemonAddress): RequestOptions {
  if (typeof address === 'string') return { socketPath: address };
  const agent = agents.get(address) ?? newAgent(address);
  agents.set(address, agent);
  const { url, token, tls } = address;
  const target = { agent, host: hostOf(url), port: url.port };
  if (token === undefined) return target;
  assert(tls?.rejectUnauthorized === true, 'a token is sent only to a verified server');
  return { ...target, headers: { authorization: `Bearer ${token}` } };
}

function newAgent(address: RemoteAddress): Agent {
  const agent = new Agent({ keepAlive: true, keepAliveMsecs: KEEPALIVE_MS });
  return Object.assign(agent, { createConnection: () => dial(address) });
}

/** Returns the host of a URL without its port, and an IPv6 address without brackets. */
export const hostOf = ({ hostname }: URL) => hostname.replace(/^\[(.*)\]$/, '$1');

function dial({ url, ip, tls, sshArguments: custom }: RemoteAddress): Duplex {
  if (url.protocol === 'ssh:') return new SshConnection(custom ?? sshArguments(url));
  const host = hostOf(url);
  const target = { host: ip ?? host, port: Number(url.port) };
  // The explicit default keeps NODE_TLS_REJECT_UNAUTHORIZED from turning the verification off.
  const socket = tls
    ? connectTls({ ...target, rejectUnauthorized: true, ...tls, ...(isIP(host) === 0 && { servername: host }) })
    : connect(target);
  return socket.setNoDelay().setKeepAlive(true, KEEPALIVE_MS);
}

/**
 * Returns the arguments of `ssh`. The remote command is the docker CLI's, so that an address means the same daemon for
 * both programs. On a host without the docker CLI, `ruche` takes its place. The path of the URL selects a socket.
 */
export function sshArguments(url: URL): string[] {
  const socket = decodeURIComponent(url.pathname);
  const host = socket.length > 1 ? ` --host ${formatShellArgument(`unix://${socket}`)}` : '';
  const script = `command -v docker >/dev/null && exec docker${host} system dial-stdio; exec ${COMMAND.dialStdio}${host}`;
  return [
    ...(url.username ? ['-l', decodeURIComponent(url.username)] : []),
    ...(url.port ? ['-p', url.port] : []),
    ...['-o', 'ConnectTimeout=30', '-T', '--', hostOf(url), script],
  ];
}

type Callback = (error?: Error | null) => void;

/** The input and output of `ssh`, with the methods that an HTTP agent calls on a socket. */
class SshConnection extends Duplex {
  readonly #child: ChildProcess;

  constructor(args: readonly string[]) {
    // An idle connection must close when the daemon stops, or the agent would use it for the next request.
    super({ allowHalfOpen: false });
    const child = spawn('ssh', args, { stdio: 'pipe' });
    this.#child = child;
    child.stdout.on('data', (chunk) => this.push(chunk) || child.stdout.pause());
    waitForExit(child).then(
      (exit) =>
        exit.code === 0
          ? this.push(null)
          : this.destroy(clientError('ssh-connection-failed', { reason: describeExit(exit) })),
      (error: Error) => this.destroy(error),
    );
  }

  override _read(): void {
    this.#child.stdout?.resume();
  }

  override _write(chunk: Buffer, _encoding: string, callback: Callback): void {
    // A write fails only if ssh has exited, and its own message explains that better.
    this.#child.stdin?.write(chunk, () => callback());
  }

  override _final(callback: Callback): void {
    this.#child.stdin?.end();
    callback();
  }

  override _destroy(error: Error | null, callback: Callback): void {
    this.#child.kill();
    callback(error);
  }

  ref(): void {
    for (const handle of this.#handles()) handle.ref();
  }

  /** Lets the program exit while the connection is idle. `ssh` then exits too, because its input ends. */
  unref(): void {
    for (const handle of this.#handles()) handle.unref();
  }

  setKeepAlive(): void {
    // The user's SSH configuration controls keepalives.
  }

  setTimeout(): void {
    // Requests have their own deadlines.
  }

  #handles(): ReadonlyArray<ChildProcess | Socket> {
    return [this.#child, ...(this.#child.stdio as readonly unknown[] as Socket[])]; // A child's pipes are sockets.
  }
}
