import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatShellArgument, messageOf } from '../base/index.ts';
import { type ApiTarget, type DaemonAddress, fetchApi } from '../client/index.ts';
import { COMMAND } from '../model/index.ts';
import { describeExit, exec, execOutput } from '../os/index.ts';
import { machineError, provisionError } from './errors.ts';

/** This allows for a slow upload, followed by the installation of all dependencies. */
const SCRIPT_TIMEOUT_MS = 30 * 60_000;
/** `ssh` exits with this status if the failure is its own. */
const SSH_FAILED = 255;
const SSH_OPTIONS = ['ControlMaster=auto', 'ControlPersist=300', 'ConnectTimeout=15', 'ServerAliveInterval=15'];

/** The script receives the connection's addresses as `$1`, because sudo clears the environment. */
const AS_ROOT = '[ "$(id -u)" = 0 ] && sudo= || sudo="sudo -n"; exec $sudo sh -ec "$0" sh "$SSH_CONNECTION"';
const PREAMBLE = 'export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Receives a line of progress about a machine. */
export type Report = (name: string, message: string) => void;

export interface Membership {
  readonly LocalNodeState: string;
  readonly NodeID: string;
  readonly ControlAvailable: boolean;
  readonly Error: string;
}

/** The SSH connections of one command. Each machine authenticates the user only once. */
export class SshSession {
  readonly report: Report;
  /** Holds the control sockets. A command that targets a lab never creates it. */
  #directory: string | undefined;
  #count = 0;

  constructor(report: Report) {
    this.report = report;
  }

  /** Connects to `[USER@]HOST[:PORT]` and checks for root access. `ssh` may prompt, so do not call this concurrently. */
  async connect(target: string): Promise<Machine> {
    this.#directory ??= mkdtempSync(join(tmpdir(), 'ruche-'));
    const machine = new Machine(target, join(this.#directory, String(this.#count++)), this.report);
    machine.report('connecting');
    await machine.run('true', 'log in as root, or as a user who can run sudo without a password');
    return machine;
  }

  async close(): Promise<void> {
    const directory = this.#directory;
    if (directory === undefined) return;
    const sockets = readdirSync(directory).map((name) => join(directory, name));
    await Promise.all(sockets.map((socket) => exec('ssh', ['-S', socket, '-O', 'exit', 'host'])));
    rmSync(directory, { recursive: true, force: true });
  }
}

/** A machine on which the user can run commands as root. */
export class Machine {
  readonly target: string;
  /** The API of the machine's daemon. */
  readonly daemon: DaemonAddress;
  readonly report: (message: string) => void;
  readonly #arguments: readonly string[];

  constructor(target: string, controlPath: string, report: Report) {
    this.target = target;
    this.report = (message) => report(target, message);
    this.#arguments = [
      ...SSH_OPTIONS.flatMap((option) => ['-o', option]),
      '-S',
      controlPath,
      '-T',
      ...targetArguments(target),
    ];
    const sshArguments = this.#command(`DOCKER_HOST= DOCKER_CONTEXT=default exec ${COMMAND.dialStdio}`);
    this.daemon = { url: new URL(`ssh://${target}`), sshArguments };
  }

  /** Runs a script with `sh -e` and returns its output. If it fails, the error has `failure` and its error output. */
  async run(script: string, failure: string, input?: string | Uint8Array): Promise<string> {
    const result = await exec('ssh', this.#command(script), { input, timeoutMs: SCRIPT_TIMEOUT_MS }).catch((error) => {
      throw this.error(`cannot run ssh: ${error.reason}`);
    });
    if (result.code === 0) return result.stdout;
    const output = describeExit(result);
    throw this.error(
      `${result.code === SSH_FAILED ? explainSshFailure(output) : failure}\n${output.replace(/^/gm, '    ')}`,
    );
  }

  /** Calls the machine's daemon. With a body, the daemon limits how long the request takes. */
  call<T>(target: ApiTarget<T>, body = typeof target === 'string' ? undefined : target.body): Promise<T> {
    return fetchApi<T>(this.daemon, target, body && { body, timeoutMs: SCRIPT_TIMEOUT_MS }).catch((error: Error) => {
      throw this.error(error.cause ? `the daemon does not respond: ${messageOf(error.cause)}` : error.message);
    });
  }

  async membership(): Promise<Membership> {
    return (await this.call<{ Swarm: Membership }>('/info')).Swarm;
  }

  /** Returns the DNS name or address behind the target, which can be an alias in the SSH configuration. */
  hostName(): Promise<string> {
    return sshHostName(this.target);
  }

  error(reason: string): Error {
    return machineError(this.target, reason);
  }

  #command(script: string): string[] {
    return [...this.#arguments, ['sh', '-c', AS_ROOT, `${PREAMBLE}; ${script}`].map(formatShellArgument).join(' ')];
  }
}

/** Looks up the host of `[USER@]HOST[:PORT]` in the SSH configuration, without connecting. */
export async function sshHostName(target: string): Promise<string> {
  return /^hostname (.+)$/m.exec(await execOutput('ssh', ['-G', ...targetArguments(target)]))?.[1] ?? target;
}

/** Converts a target to arguments of `ssh`. Targets also come from node labels, so anything unusual is rejected. */
export function targetArguments(target: string): string[] {
  const [, user, name, ipv6, port] =
    /^(?:(\w[\w.@-]*)@)?(?:(\w[\w.-]*)|\[([\da-fA-F:]+)\])(?::(\d+))?$/.exec(target) ?? [];
  const host = name ?? ipv6;
  if (host === undefined || !URL.canParse(`ssh://${target}`)) throw provisionError('ssh-target-invalid', { target });
  return [...(user ? ['-l', user] : []), ...(port ? ['-p', port] : []), '--', host];
}

function explainSshFailure(output: string): string {
  if (/Host key verification failed/.test(output))
    return 'its host key is unknown or has changed; connect once with ssh to verify it';
  if (/Permission denied|authentication failures/.test(output))
    return 'it rejected your SSH key; check the user name, and load the key with ssh-add or install it with ssh-copy-id';
  return 'it is unreachable; check its address, and open its SSH port (usually 22/tcp) for this machine';
}
