import { run, succeed } from './command.ts';
import type { Daemon } from './daemon.ts';
import type { NetworkNamespace } from './network-namespace.ts';

/** A command that serves the container's hostname at `/` and the client's address at `/cgi-bin/client`, on port 8080. */
export const SERVE_HTTP = [
  'sh',
  '-c',
  [
    'trap "exit 0" TERM; mkdir -p /tmp/cgi-bin; cd /tmp; hostname > index.html',
    String.raw`printf '#!/bin/sh\necho; echo $REMOTE_ADDR' > cgi-bin/client; chmod +x cgi-bin/client`,
    'httpd -f -p 0.0.0.0:8080 & wait',
  ].join('; '),
];

/** Returns shortcuts for the docker CLI. Each `line` is split on spaces, and further arguments are passed as they are. */
export function cliOf(daemon: () => Daemon) {
  const attempt = (line: string, ...args: string[]) => daemon().docker([...line.split(' '), ...args]);
  const docker = (line: string, ...args: string[]) => daemon().dockerOk([...line.split(' '), ...args]);
  const fetchIn = async (container: string, url: string) =>
    (await attempt(`exec ${container} timeout 2 wget -qO- ${url}`)).stdout.trim();
  return {
    docker,
    /** Returns the response that a container gets, or an empty string. */
    fetchIn,
    /** Returns the error output of a command, or an empty string if it succeeds. */
    errorOf: async (line: string) => {
      const { status, stderr } = await attempt(line);
      return status === 0 ? '' : stderr;
    },
    /** Runs `SERVE_HTTP` in a container whose name is also its hostname, and waits until it listens. */
    serve: async (name: string, flags = '') => {
      await docker(`run -d --name ${name} --hostname ${name} ${flags}`.trim(), 'busybox', ...SERVE_HTTP);
      await docker(`exec ${name} sh -c`, 'until wget -qO- 127.0.0.1:8080; do sleep 0.05; done');
    },
    addressOf: (container: string, network: string) =>
      docker(`inspect ${container} --format {{.NetworkSettings.Networks.${network}.IPAddress}}`),
  };
}

/** Runs a shell script on a test host and returns its output. */
export function shellOn({ nsenterPrefix }: NetworkNamespace, script: string): Promise<string> {
  return succeed('nsenter', [...nsenterPrefix.slice(1), 'sh', '-ec', script]);
}

/** Returns the response that a test host gets, or an empty string. */
export async function fetchOn({ nsenterPrefix }: NetworkNamespace, url: string): Promise<string> {
  return (await run('nsenter', [...nsenterPrefix.slice(1), 'curl', '-sg', '--noproxy', '*', '-m5', url])).stdout.trim();
}
