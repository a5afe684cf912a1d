// The ways in which a client can reach a daemon's API.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { createTestAuthority } from './certificates.ts';
import { succeed, waitFor } from './command.ts';

export const SSHD = '/usr/sbin/sshd';

export interface Transport {
  /** The environment that makes the docker CLI use this transport. */
  readonly env: Readonly<Record<string, string>>;
  /** Opens a raw connection to the API. */
  connect(): Duplex;
  close?(): Promise<void>;
}

export function unixTransport(path: string): Transport {
  return { env: { DOCKER_HOST: `unix://${path}` }, connect: () => connect(path) };
}

/** Writes certificates to `directory`. Returns the daemon's flags, and a function that takes the port that it chose. */
export async function prepareTls(directory: string): Promise<{ flags: string[]; at(port: number): Transport }> {
  const authority = await createTestAuthority(directory, 'api');
  const [server, client] = [await authority.issue('server'), await authority.issue('client')];
  const files = { ca: authority.caFile, ...client };
  for (const [name, file] of Object.entries(files)) await copyFile(file, join(directory, `${name}.pem`));
  const pems = Object.fromEntries(Object.entries(files).map(([name, file]) => [name, readFileSync(file)]));
  const tls = ['--tlsverify', '--tlscacert', files.ca, '--tlscert', server.cert, '--tlskey', server.key];
  return {
    flags: ['--listen', '127.0.0.1:0', ...tls],
    at: (port) => ({
      env: { DOCKER_HOST: `tcp://127.0.0.1:${port}`, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: directory },
      connect: () => connectTls({ host: '127.0.0.1', port, ...pems }),
    }),
  };
}

/**
 * Connects through OpenSSH and `docker system dial-stdio` to the daemon at `socket`. The server runs in inetd mode, so
 * it needs no port. All sessions share one connection, which saves a key exchange per request.
 */
export async function sshTransport(directory: string, socket: string): Promise<Transport> {
  const pathOf = (name: string) => join(directory, name);
  await succeed('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', pathOf('key')]);
  await mkdir('/run/sshd', { recursive: true, mode: 0o755 });
  const writeLines = (name: string, ...lines: string[]) =>
    writeFile(pathOf(name), `${lines.join('\n')}\n`, { mode: 0o700 });
  await writeLines(
    'sshd_config',
    ...[`HostKey ${pathOf('key')}`, `AuthorizedKeysFile ${pathOf('key.pub')}`, 'StrictModes no', 'MaxSessions 100'],
    `SetEnv DOCKER_HOST=unix://${socket}`,
  );
  await writeLines(
    'ssh_config',
    ...[`ProxyCommand ${SSHD} -i -f ${pathOf('sshd_config')}`, `IdentityFile ${pathOf('key')}`, 'BatchMode yes'],
    ...['StrictHostKeyChecking no', 'UserKnownHostsFile /dev/null', 'LogLevel error', `ControlPath ${pathOf('ctl')}`],
  );
  // The docker CLI has no option for the SSH configuration, so a wrapper comes first in its PATH.
  await writeLines('ssh', '#!/bin/sh', `exec /usr/bin/ssh -F ${pathOf('ssh_config')} "$@"`);
  const master = spawn(pathOf('ssh'), ['-M', '-N', 'node'], { stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(master, 'exit');
  await waitFor('the SSH connection is up', async () => existsSync(pathOf('ctl')));
  return {
    env: { DOCKER_HOST: 'ssh://node', PATH: `${directory}:${process.env.PATH}` },
    connect: () => {
      const ssh = spawn(pathOf('ssh'), ['node', 'docker', 'system', 'dial-stdio'], {
        stdio: ['pipe', 'pipe', 'ignore'],
      });
      // The types of Node.js 26 lack this documented pair of streams.
      return Duplex.from({ readable: ssh.stdout, writable: ssh.stdin } as never).once('close', () => ssh.kill());
    },
    close: async () => {
      master.kill();
      await exited;
    },
  };
}
