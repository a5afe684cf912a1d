// Runs a project that assumes one machine under Compose 5 and on three nodes. A real Traefik finds its backends through the API socket.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { succeed } from '../../support/command.ts';
import { IDLE, runInContainer, writeProjectFile } from '../../support/compose/project-directory.ts';
import { hasMicromamba, installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import {
  REFERENCE_DOCKER_TIMEOUT_MS,
  type ReferenceDocker,
  requiresReferenceDocker,
  startReferenceDocker,
} from '../../support/reference-docker.ts';

/** Runs in the proxy's container. The route of `web` names no Traefik service, so its replicas must count as one. */
const OBSERVER = `
get() { for attempt in $(seq 30); do timeout 5 wget -qO- --header "Host: $1" 127.0.0.1 && return; sleep 1; done; echo "no $1"; }
get web; get web; get api
docker exec shop-api cat /tmp/index.html
docker exec shop-api sh -c 'exit 3' || echo "exit $?"
docker inspect -f '{{.State.Status}}' shop-api
docker ps -q -f 'name=^/shop-api$' | wc -l
docker run --rm --network shop_default busybox sh -c 'wget -qO- shop-api:8080; wget -qO- db:8080'
docker run --rm --network container:shop-api --volumes-from shop-api busybox wget -qO- 127.0.0.1:8080
docker run -d --name runtime --network shop_default busybox sh -c 'echo runtime > /tmp/index.html; httpd -f -h /tmp' > /dev/null
for attempt in $(seq 30); do wget -qO- runtime && break; sleep 1; done
docker rm -f runtime`;

describe('a project that assumes one machine', hasMicromamba ? requiresReferenceDocker : requiresMicromamba, () => {
  let root: string;
  let swarm: LabSwarm;
  let reference: ReferenceDocker;
  let programs: string[];
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));

  /** Writes the project, and returns its file. `placements` has the key `deploy` of each service. */
  function writeProject(socket: string, placements: Readonly<Record<string, object>> = {}): string {
    const server = (name: string) => ({
      image: 'busybox',
      command: ['sh', '-c', `echo ${name} > /tmp/index.html; httpd -p 8080 -h /tmp; ${IDLE}`],
      deploy: placements[name],
    });
    const route = (name: string) => ({
      'traefik.enable': 'true',
      [`traefik.http.routers.${name}.rule`]: `Host(\`${name}\`)`,
    });
    const services = {
      proxy: {
        image: 'busybox',
        command:
          'traefik --entrypoints.web.address=:80 --providers.docker.exposedByDefault=false --global.checkNewVersion=false',
        stop_grace_period: '1s',
        volumes: [`${socket}:/var/run/docker.sock`, '/lib:/lib:ro', '/lib64:/lib64:ro', ...programs],
        deploy: placements.proxy,
      },
      web: { ...server('web'), labels: route('web'), scale: 2, expose: ['8080'] },
      api: { ...server('api'), labels: route('api'), container_name: 'shop-api', ports: ['18080:8080'] },
      db: { ...server('db'), user: '1234', volumes: [`${root}/key:/key:ro`] },
    };
    writeProjectFile(root, 'key', 'key', 0o600);
    return writeProjectFile(root, 'compose.yaml', JSON.stringify({ name: 'shop', services }));
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-one-machine-'));
    reference = await startReferenceDocker('one-machine');
    programs = [`${await installFromConda('traefik=3')}/bin/traefik:/bin/traefik:ro`, '/usr/bin/docker:/bin/docker:ro'];
    swarm = await LabSwarm.up(`one-machine-${process.pid}`, { managers: 1, workers: 2, heartbeat: 'long' });
  }, REFERENCE_DOCKER_TIMEOUT_MS);
  afterAll(async () => {
    await Promise.all([swarm?.down(), reference?.dockerd.stop()]);
    rmSync(root, { recursive: true, force: true });
  });

  test('works as under Compose, once the user has confirmed that its services come together', async () => {
    const observe = (socket: string) => runInContainer(socket, 'com.docker.compose.service=proxy', OBSERVER);
    const compose = (...args: string[]) =>
      succeed('docker', ['compose', '-f', writeProject(reference.dockerd.socket), ...args], { env: reference.env });
    await compose('up', '--detach');
    const expected = await observe(reference.dockerd.socket).finally(() => compose('down'));
    expect(expected.split('\n').join()).toBe('web,web,api,api,exit 3,running,1,api,db,api,runtime,runtime');

    const on = (node: string) => ({ placement: { constraints: [`node.hostname == ${node}`] } });
    const deploy = (placements: Record<string, object>, flags = '') =>
      ruche(`deploy --pull never -f ${writeProject('/var/run/docker.sock', placements)}${flags}`);
    const db = on('node3');
    // The tasks start on workers, whose sockets know nothing about other nodes.
    expect(await deploy({ proxy: on('node3'), web: on('node2'), api: on('node3'), db })).toContain(
      'shop_proxy is not kept with shop_web',
    );
    await expect(deploy({ db })).rejects.toThrow('brings running services together');
    expect(await deploy({ db }, ' --yes')).toContain('shop_api, shop_proxy, shop_web: kept on one node');
    const node = await docker('service ps shop_proxy --filter desired-state=running --format {{.Node}}');
    expect(await observe(swarm.socketOf(node))).toBe(expected);
    expect(await deploy({ db })).toContain('is unchanged');
  });

  test("a private file stays private, and belongs to the task's user", async () => {
    expect(await docker('exec shop_db.1 stat -c %u:%a /key')).toBe('1234:600');
    expect(await docker('exec shop_db.1 cat /key')).toBe('key');
  });
});
