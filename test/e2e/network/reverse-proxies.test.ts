// Real Traefik and nginx run as tasks in front of a service, configured as they would be for Docker Swarm.
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { hasMicromamba, installFromConda } from '../../support/conda.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { skipUnless } from '../../support/skip.ts';
import type { TrafficCalls } from '../../support/traffic/client.ts';
import { MOUNTS, startClient, waitForConvergence } from '../../support/traffic/traffic.ts';

const NGINX = '/usr/sbin/nginx';
const TRAEFIK_PORT = 8081;
const NGINX_PORT = 8082;
const REPLICAS = 2;

/** With a variable in `proxy_pass`, nginx resolves the name while it runs instead of once at startup. */
const NGINX_CONFIG = `
daemon off; user root; pid /tmp/nginx.pid; error_log stderr;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path /tmp/${kind};`).join(' ')}
  resolver 127.0.0.11 valid=1s;
  server {
    listen 80;
    location / { set $backend backend; proxy_pass http://$backend:8080; }
  }
}`;

/** The part of Traefik's "Configuration received" log entry that the tests read. */
interface Poll {
  readonly config: {
    readonly http: { readonly services?: Record<string, { loadBalancer: { servers: Array<{ url: string }> } }> };
  };
}

const words = (line: string) => line.split(' ');
const bindMounts = (paths: readonly string[]) => paths.map((path) => `--mount=type=bind,ro,src=${path},dst=${path}`);

describe(
  'Traefik and nginx',
  skipUnless(hasMicromamba && existsSync(NGINX), `requires micromamba and ${NGINX}`),
  () => {
    let swarm: LabSwarm;
    let traefikContainer: string;
    const docker = (args: readonly string[], input?: string) =>
      succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...args], input === undefined ? {} : { input });
    const createService = (name: string, ...args: string[]) =>
      docker([
        ...words(`service create -qd --no-resolve-image --network web --stop-grace-period 3s --name ${name}`),
        ...args,
      ]);
    const addresses = (port: number) => swarm.lab.hosts.map((host) => `${labHostAddress(swarm.lab, host)}:${port}`);
    const taskIds = (service: string) => docker(['service', 'ps', '-q', '-f', 'desired-state=running', service]);

    /** Starts a rolling update and waits until it has completed. */
    async function updateService(name: string, flags: string): Promise<void> {
      await docker(words(`service update -qd --no-resolve-image ${flags} ${name}`));
      const format = '{{if .UpdateStatus}}{{.UpdateStatus.State}}{{end}}';
      const hasCompleted = async () => (await docker(['service', 'inspect', '-f', format, name])) === 'completed';
      await waitFor(`the update of ${name} has completed`, hasCompleted, 120_000);
    }

    /** Returns the body of a successful response, or `undefined`. */
    async function fetchText(address: string | undefined, path = '/'): Promise<string | undefined> {
      const response = await fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(5_000) }).catch(
        () => undefined,
      );
      const text = await response?.text();
      return response?.status === 200 ? text : undefined;
    }

    /** Returns the result of each of Traefik's polls so far. */
    async function polls(): Promise<readonly Poll[]> {
      const lines = (await docker(['exec', traefikContainer, 'grep', 'Configuration received', '/tmp/log'])).split(
        '\n',
      );
      return lines
        .filter((line) => line.includes('"providerName":"swarm"') && line.endsWith('}'))
        .map((line) => JSON.parse(line));
    }

    /** Returns the servers of a Traefik service according to the second poll from now. */
    async function serversAfterTwoPolls(service: string): Promise<readonly string[] | undefined> {
      const { length } = await polls();
      const poll = await waitFor('Traefik has polled twice', async () => (await polls())[length + 1]);
      return poll.config.http.services?.[service]?.loadBalancer.servers.map(({ url }) => new URL(url).hostname).sort();
    }

    beforeAll(async () => {
      const traefik = join(await installFromConda('traefik=3'), 'bin/traefik');
      swarm = await LabSwarm.up(`proxies-${process.pid}`, { managers: 3, workers: 1, heartbeat: 'long' });
      await docker(words('network create -d overlay web'));
      await docker(words('config create nginx -'), NGINX_CONFIG);
      await createService(
        'backend',
        ...words(`--replicas ${REPLICAS} --update-monitor 1s --health-interval 3s --health-start-period 60s`),
        ...['--health-cmd', 'wget -q -O /dev/null 127.0.0.1:8080'],
        ...words('-l traefik.enable=true -l traefik.swarm.lbswarm=true -l traefik.http.routers.backend.rule=Path(`/`)'),
        ...words('-l traefik.http.services.backend.loadbalancer.server.port=8080'),
        ...bindMounts(MOUNTS),
        ...['busybox', process.execPath, resolve('test/support/traffic/server.ts'), '8080'],
      );
      await createService(
        'traefik',
        ...words(`--constraint node.hostname==node1 -p ${TRAEFIK_PORT}:80`),
        ...bindMounts([traefik, '/lib', '/lib64', '/var/run/docker.sock']),
        ...['busybox', traefik, '--entrypoints.web.address=:80'],
        ...words(
          '--providers.swarm.exposedByDefault=false --providers.swarm.network=web --providers.swarm.refreshSeconds=2',
        ),
        ...words('--global.checkNewVersion=false --global.sendAnonymousUsage=false'),
        ...words('--log.level=DEBUG --log.format=json --log.filePath=/tmp/log'),
      );
      await createService(
        'nginx',
        ...words(`--constraint node.role==worker -p ${NGINX_PORT}:80 --config nginx`),
        ...bindMounts(['/usr', '/lib', '/lib64']),
        ...['busybox', NGINX, '-e', 'stderr', '-c', '/nginx'],
      );
      await waitForConvergence(swarm, 'backend', REPLICAS);
      for (const address of [...addresses(TRAEFIK_PORT), ...addresses(NGINX_PORT)])
        await waitFor(`${address} responds`, () => fetchText(address), 120_000);
      traefikContainer = await docker(words('ps -q -f label=com.docker.swarm.service.name=traefik'));
    });
    afterAll(() => swarm?.down());

    test('serve every request through a restart of every daemon and a rolling update', async () => {
      const proxyTasks = async () => [await taskIds('traefik'), await taskIds('nginx')];
      const [proxiesBefore, backendBefore] = [await proxyTasks(), await taskIds('backend')];
      const load = startClient([], { targets: [...addresses(TRAEFIK_PORT), ...addresses(NGINX_PORT)], everyMs: 200 });
      onTestFinished(() => void load.child.kill('SIGKILL'));
      await waitFor('the load has started', async () =>
        (await succeed('ss', ['-Htnp'])).includes(`pid=${load.child.pid},`),
      );

      await swarm.restart();
      expect(await taskIds('backend')).toBe(backendBefore);
      await updateService('backend', '--hostname updated');
      const backendAfter = (await taskIds('backend')).split('\n');
      expect(backendAfter.filter((id) => !backendBefore.includes(id))).toHaveLength(REPLICAS);
      for (const port of [TRAEFIK_PORT, NGINX_PORT]) expect(await fetchText(addresses(port)[0])).toBe('updated');

      load.child.kill('SIGTERM');
      const calls = JSON.parse(await load.output) as TrafficCalls;
      expect([calls.keepAlive.failures, calls.new.failures]).toEqual([[], []]);
      expect(Math.min(calls.keepAlive.all.length, calls.new.all.length)).toBeGreaterThan(100);
      expect(await proxyTasks()).toEqual(proxiesBefore);
      const vip = await docker(['service', 'inspect', '-f', '{{(index .Endpoint.VirtualIPs 0).Addr}}', 'backend']);
      expect(await serversAfterTwoPolls('backend')).toEqual([vip.split('/')[0]]);
    });

    test('Traefik has the task IPs of a new, updated or scaled service within two polls', async () => {
      const expectCurrentRoutes = async (replicas: number, body: string) => {
        await waitForConvergence(swarm, 'direct', replicas);
        const servers = await serversAfterTwoPolls('direct');
        const format = '{{index (index .NetworksAttachments 0).Addresses 0}}';
        const tasks = await docker(['inspect', '--type=task', '-f', format, ...(await taskIds('direct')).split('\n')]);
        expect(servers).toEqual(
          tasks
            .split('\n')
            .map((address) => address.split('/')[0])
            .sort(),
        );
        await expect.poll(() => fetchText(addresses(TRAEFIK_PORT)[0], '/direct')).toBe(body);
      };
      await createService(
        'direct',
        ...words(`--replicas ${REPLICAS} --update-monitor 1s --stop-signal KILL -e BODY=first`),
        ...words('-l traefik.enable=true -l traefik.http.routers.direct.rule=Path(`/direct`)'),
        ...words('-l traefik.http.services.direct.loadbalancer.server.port=80'),
        ...['busybox', 'sh', '-c', 'printf $BODY > /tmp/direct; exec httpd -f -h /tmp'],
      );
      await expectCurrentRoutes(REPLICAS, 'first');
      await updateService('direct', '--env-add BODY=second --replicas 3');
      await expectCurrentRoutes(3, 'second');
      await docker(words('service scale -d direct=1'));
      await expectCurrentRoutes(1, 'second');
    });
  },
);
