// A Docker Engine registers each container's hostname on all its networks. That must not take a name from another stack.
import { existsSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { skipUnless } from '../../support/skip.ts';

const NGINX = '/usr/sbin/nginx';
const NGINX_CONFIG = `
daemon off; user root; pid /tmp/nginx.pid; error_log stderr;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path /tmp/${kind};`).join(' ')}
  resolver 127.0.0.11;
  server {
    listen 80;
    location / { set $backend api; proxy_pass http://$backend:8080; }
  }
}`;

describe("the hostname of another stack's task on a Docker Engine", requiresDockerd, () => {
  let fixture: DaemonFixture;
  let bridge: NetworkNamespace;
  let productionVip: string;
  const docker = (line: string, ...args: string[]) => fixture.daemon.dockerOk([...line.split(' '), ...args]);
  const exec = async (service: string, script: string) => {
    const container = await docker(`ps -q -f label=com.docker.swarm.service.name=${service}`);
    return await docker(`exec ${container} sh -c`, script);
  };

  /** Starts a service on the network `shared`, and returns when its task runs. */
  async function start(stack: string, name: string, flags: string, script: string): Promise<void> {
    const service = `${stack}_${name}`;
    const identity = `--name ${service} -l com.docker.stack.namespace=${stack} --network name=shared,alias=${name}`;
    await docker(`service create -qd --no-resolve-image --stop-signal KILL ${identity} ${flags} busybox sh -c`, script);
    const state = () => docker(`service ps ${service} --format {{.CurrentState}}`);
    await waitFor(`${service} runs`, async () => (await state()).startsWith('Running'), 60_000);
  }

  beforeAll(async () => {
    const namespaces = (await NetworkNamespace.createBridged(1)) as [NetworkNamespace, NetworkNamespace];
    const [host] = namespaces;
    bridge = namespaces[1];
    fixture = await createDaemonFixture('docker', { network: host });
    await docker(`swarm init --advertise-addr ${host.host}`);
    await docker('network create -d overlay shared');
    await docker('network create -d bridge --scope swarm nearby');
    const serve = (text: string) => `mkdir /www; echo ${text} > /www/index.html; exec httpd -f -p 8080 -h /www`;
    await start('prod', 'api', '-p 8001:8080', serve('production'));
    await start('stage', 'api', '-p 8002:8080 --hostname api', serve('staging'));
    const vips = JSON.parse(await docker('service inspect prod_api -f', '{{json .Endpoint.VirtualIPs}}'));
    const shared = await docker('network inspect shared -f {{.Id}}');
    productionVip = vips.find(({ NetworkID }: { NetworkID: string }) => NetworkID === shared).Addr.split('/')[0];
  }, 120_000);
  afterAll(async () => {
    await fixture?.dispose();
    await bridge?.dispose();
  });

  test('is still the hostname of that task', async () => {
    expect(await exec('stage_api', 'hostname; cat /etc/hostname; echo $HOSTNAME')).toBe('api\napi\napi');
  });

  // nslookup repeats its query on the same socket, and the first one precedes the node's rules.
  test.each([
    ['web', '-p 8003:80'],
    ['vpn', '--cap-add NET_ADMIN'],
  ])("does not answer even the first query that the task '%s' sends to 127.0.0.11", async (name, flags) => {
    await start('prod', name, flags, 'nslookup -type=a api. 127.0.0.11 > /found; touch /done; exec sleep 86400');
    const found = await exec(`prod_${name}`, 'until [ -e /done ]; do sleep 0.1; done; cat /found');
    expect(found.match(/(?<=^Address: ).*/gm)).toEqual([productionVip]);
    expect(await exec(`prod_${name}`, 'wget -qO- api:8080')).toBe('production');
  });

  test('gets no request from nginx', skipUnless(existsSync(NGINX), `requires ${NGINX}`), async () => {
    const host = `unix://${fixture.daemon.socket}`;
    await succeed('docker', ['-H', host, 'config', 'create', 'nginx', '-'], { input: NGINX_CONFIG });
    const mounts = ['/usr', '/lib', '/lib64'].map((path) => `--mount=type=bind,ro,src=${path},dst=${path}`);
    await start('prod', 'nginx', `-p 8004:80 --config nginx ${mounts.join(' ')}`, `exec ${NGINX} -e stderr -c /nginx`);
    await expect.poll(() => exec('prod_web', 'wget -qO- nginx; true')).toBe('production');
  });

  test('is a reason to refuse a task on a node-local network, whose names the engine resolves', async () => {
    await expect(start('prod', 'worker', '--network nearby', 'exec sleep 86400')).rejects.toThrow(
      'a Docker Engine would resolve api to a task of another stack',
    );
    await docker('service update -q --no-resolve-image --hostname stage-api stage_api');
    await start('prod', 'cache', '--network name=nearby,alias=neighbor', 'exec sleep 86400');
    await start('prod', 'worker', '--network nearby', 'exec sleep 86400');
    expect(await exec('prod_worker', 'nslookup -type=a neighbor. 127.0.0.11')).toMatch(/^Address: [\d.]+$/m);
    expect(await exec('prod_worker', 'wget -qO- prod_api:8080')).toBe('production');
  });
});
