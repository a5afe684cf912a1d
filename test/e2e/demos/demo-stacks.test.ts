// Runs the talks' demos of single hosts, health checks, secrets, registries and stacks. The tests build on each other.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const SLIP = 'ippontrain/slip:v4.0.0';
const FILES = {
  'slip/Dockerfile': `FROM busybox
COPY slip.sh /
EXPOSE 8080
ENTRYPOINT ["sh", "/slip.sh"]
HEALTHCHECK --interval=2s --retries=3 CMD test -f /tmp/request`,
  'slip/slip.sh': `trap 'exit 143' TERM
echo "Hello I'm $HOSTNAME. My little secret is $(cat /run/secrets/bdx || echo 'UNKNOWN !')" > /tmp/request
echo "$GREETING $PLACE" > /tmp/environment
httpd -f -p 8080 -h /tmp & wait`,
  'slip.env': 'PLACE=Bordeaux',
  'my_stack_file.yml': `version: "3"
services:
  slip:
    build: slip
    image: localhost:5000/slip
    ports: ["8082:8080"]
    environment: [GREETING=Hello]
    env_file: slip.env
    deploy: { placement: { constraints: [node.role==worker] } }`,
};

let swarm: LabSwarm;
let directory: string;

/** Runs a script on a host, and returns its standard output. */
function shell(script: string, host = 'node1'): Promise<string> {
  const DOCKER_HOST = `unix://${swarm.socketOf(host)}`;
  const env = { DOCKER_HOST, DOCKER_CONFIG: directory, DOCKER_CONTEXT: '', no_proxy: '*' };
  const command = [`--chdir=${directory}`, ...swarm.nsenterPrefix(host), 'sh', '-ec', script];
  return succeed('env', command, { env });
}

const eventually = (script: string, host?: string) => expect.poll(() => shell(script, host), { interval: 500 });
const pack = (args: string) => shell(`"${process.execPath}" "${resolve('dist/ruche.mjs')}" image pack ${args}`);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-demo-'));
  await mkdir(join(directory, 'slip'));
  for (const [name, text] of Object.entries(FILES)) await writeFile(join(directory, name), `${text}\n`);
  swarm = await LabSwarm.up(
    `talks-h-${process.pid}`,
    { managers: 1, workers: 1, heartbeat: 'long' },
    '--separate-images',
  );
  await shell(`docker image build -t ${SLIP} slip`);
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('containers on a bridge network find each other by name and report their health', async () => {
  await shell(`docker network create --driver bridge disco
    docker container run --network disco -d --name slip ${SLIP}`);
  await eventually('docker container ls').toContain('(healthy)');
  await eventually('docker container run --network disco --rm busybox wget -qO- slip:8080/request').toContain('Hello');
  await shell('docker container rm -f slip; docker network rm disco');
});

test('adding a secret replaces all tasks', async () => {
  await shell(`docker network create --driver overlay disco
    docker service create --replicas 3 --name slip --network disco --publish 8081:8080 --detach=true ${SLIP}`);
  await eventually('curl localhost:8081/request').toMatch(/^Hello I'm \w{12}\. My little secret is UNKNOWN !$/);
  await shell(`echo "Bdx.IO 2017" | docker secret create bdx -
    docker service update --secret-add bdx --detach=true slip`);
  await eventually('for i in 1 2 3; do curl localhost:8081/request; done | sort -u | grep -c "Bdx.IO 2017"').toBe('3');
  await shell('docker service rm slip');
});

test('a rotated secret keeps its path, and a config is mounted under its name', async () => {
  await shell(`for name in foo.1 foo.2 my_secret; do echo $name | docker secret create $name -; done
    echo settings | docker config create my_config -
    docker service create -d --name redis --constraint node.hostname==node1 \
      --secret source=foo.1,target=foo --secret my_secret --config my_config ${SLIP}`);
  const read = 'docker exec $(docker ps -qf name=redis) cat /run/secrets/my_secret /run/secrets/foo /my_config';
  await eventually(read).toBe('my_secret\nfoo.1\nsettings');
  await shell('docker service update -d redis --secret-rm foo.1 --secret-add source=foo.2,target=foo');
  await eventually(read).toBe('my_secret\nfoo.2\nsettings');
  expect(await shell('docker node ps')).toContain('redis.1');
  await shell('docker service rm redis');
});

test('an unnamed service pings an address outside the swarm', async () => {
  const gateway = await shell("ip route show default | cut -d ' ' -f 3");
  // Unlike Alpine's ping, that of this stand-in needs a raw socket.
  const create = `docker service create --cap-add NET_RAW alpine ping ${gateway}`;
  const [id] = (await shell(`docker tag busybox alpine; ${create}`)).split('\n');
  expect(await shell(`docker service ps ${id}`)).toMatch(/alpine:latest +node\d +Running +Running/);
  await eventually(`docker service logs ${id}`).toContain(`64 bytes from ${gateway}`);
  await shell(`docker service rm ${id}`);
});

test('a registry service is reachable at localhost:5000 on every node', async () => {
  const command = `--change 'CMD ["docker-registry", "serve", "/config.yml"]'`;
  await pack(`"${resolve('examples/registry/image')}" --program docker-registry --tag registry:2 ${command}`);
  await shell(`docker service create --name registry --publish 5000:5000 registry:2
    docker tag busybox localhost:5000/busybox
    docker push localhost:5000/busybox`);
  for (const host of swarm.hosts)
    await eventually('curl localhost:5000/v2/_catalog', host).toBe('{"repositories":["busybox"]}');
});

test('a stack ignores build keys, gets a network and its environment, and follows edits of its file', async () => {
  await shell(`docker image tag ${SLIP} localhost:5000/slip; docker image push localhost:5000/slip`);
  expect(await shell('docker stack deploy my_stack --compose-file my_stack_file.yml 2>&1')).toContain(
    'Ignoring unsupported options: build',
  );
  await eventually('curl localhost:8082/environment').toBe('Hello Bordeaux');
  expect(await shell('docker network ls')).toMatch(/my_stack_default +overlay/);
  expect(await shell('docker stack ls')).toMatch(/my_stack +1/);
  await eventually('docker stack services my_stack').toMatch(/my_stack_slip +replicated +1\/1/);
  await shell('sed -i s/Hello/Bonjour/ my_stack_file.yml; docker stack deploy -c my_stack_file.yml my_stack');
  await eventually('curl localhost:8082/environment').toBe('Bonjour Bordeaux');
  expect(await shell('docker stack ps my_stack')).toMatch(/\\_ my_stack_slip\.1 .* Shutdown/);
  await shell('docker stack rm my_stack');
  await eventually('docker stack ls; docker network ls').not.toContain('my_stack');
});

test('a standalone container manages the swarm through /var/run/docker.sock', async () => {
  await pack('slip --program curl --tag gui');
  const request = 'curl --unix-socket /var/run/docker.sock localhost/nodes';
  const nodes = await shell(`docker run --name gui -v /var/run/docker.sock:/var/run/docker.sock gui ${request}`);
  expect(JSON.parse(nodes)).toHaveLength(2);
});

test('system prune removes stopped containers and unused networks, and keeps services', async () => {
  expect(await shell('docker system df')).toMatch(/Images +[1-9].*Containers +[1-9].*Local Volumes/s);
  const id = await shell('docker container inspect -f {{.Id}} gui');
  expect(await shell('echo y | docker system prune')).toMatch(new RegExp(`${id}.*disco.*Total reclaimed space`, 's'));
  expect(await shell('curl localhost:5000/v2/_catalog')).toContain('slip');
});
