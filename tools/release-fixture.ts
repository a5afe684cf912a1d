// Implements `npm run release-fixture`. It records the state of a small cluster, from which later versions must upgrade.
import { existsSync } from 'node:fs';
import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { version } from '../src/cli/shared/version.ts';
import { succeed } from '../test/support/command.ts';
import { Daemon } from '../test/support/daemon.ts';
import { NetworkNamespace } from '../test/support/network-namespace.ts';
import { recordDisk } from '../test/support/release-disk/record.ts';
import { RELEASES, readSpecs, shellOn } from '../test/support/releases.ts';

/** The image has one file and the tasks use the host's busybox, so that the fixture is small. */
const SCRIPT = `
docker swarm init --advertise-addr 127.0.0.1 --cert-expiry 170000h
docker node update --label-add zone=a node1
echo image > image && tar -c image | docker import - fixture:v1
echo secret | docker secret create secret -
echo config | docker config create config -
docker network create --driver overlay --attachable backend
common="--quiet --no-resolve-image --mount type=bind,source=/bin/busybox,target=/busybox --mount source=data,target=/data"
docker service create $common --name job --mode replicated-job fixture:v1 /busybox sh -c 'echo volume > /data/file'
docker service create $common --detach --name web --replicas 0 --init --secret secret --config config --network backend \\
  --publish 8080:80 --limit-memory 64m --constraint node.labels.zone==a fixture:v1 /busybox sleep 9999
docker service update --detach --no-resolve-image --env-add STAGE=two web
chmod o+x .
ruche ingress enable --default-tls internal
cat > compose.yaml <<'EOF'
name: app
services:
  site:
    image: fixture:v1
    command: /busybox sleep 9999
    init: true
    volumes: [/bin/busybox:/busybox]
    secrets: [key]
    deploy:
      replicas: 0
      labels: {ruche.http.host: app.example.com, ruche.http.port: "80"}
secrets:
  key: {file: ./key}
EOF
echo first > key && ruche deploy --yes
echo second > key && ruche deploy --yes
mkdir tools && echo deployed > tools/token && cat > tools/compose.yaml <<'EOF'
services:
  worker:
    image: fixture:v1
    command: /busybox sleep 9999
    init: true
    volumes: [/bin/busybox:/busybox]
    secrets: [token]
    deploy:
      replicas: \${WORKERS:-0}
secrets:
  token: {file: ./token}
EOF
(cd tools && ruche deploy --yes && echo rotated | ruche secret rotate tools_token -)
echo "$PASSWORD" | ruche registry login --no-verify --username deploy --password-stdin registry.example.com
ruche notify create ops https://hooks.example.com/ops
ruche endpoint enable
echo "$PASSWORD" | ruche user create alice --role viewer --password-file -
ruche env set -p app MODE=production
# A new trust rule needs an issuer that responds. No job logs in, so a file server with any key will do.
issuer=http://127.0.0.1:9000
mkdir -p issuer/.well-known
printf '{"issuer": "%s", "jwks_uri": "%s/keys"}' $issuer $issuer > issuer/.well-known/openid-configuration
echo '{"keys": [{"kid": "unused"}]}' > issuer/keys
busybox httpd -f -p 127.0.0.1:9000 -h issuer &
trap "kill $!" EXIT
until busybox wget -q -O /dev/null $issuer/keys; do sleep 0.1; done
ruche sso trust add ci --issuer $issuer --role operator --stack app \\
  --claim repository_id=1234 --claim ref=refs/heads/main
echo "$PASSWORD" | ruche backup now --output fixture/swarm.backup --passphrase-file -
`;

const target = join(RELEASES, version);
if (existsSync(target)) throw new Error(`${target} already exists; set a new version first`);
const network = await NetworkNamespace.create();
let daemon: Daemon | undefined;
try {
  daemon = await Daemon.start({ engine: 'embedded', network, configuration: { hostname: 'node1' } });
  const fixture = join(daemon.directory, 'fixture');
  await mkdir(fixture);
  await shellOn(daemon, network, SCRIPT);
  await writeFile(join(fixture, 'specs.json'), `${JSON.stringify(await readSpecs(daemon), null, 2)}\n`);
  await daemon.stop();
  await succeed('tar', [
    '-czSf',
    join(fixture, 'state.tar.gz'),
    '--one-file-system',
    '-C',
    daemon.directory,
    'state',
  ]).finally(() => daemon?.launch());
  await recordDisk(fixture);
  await cp(fixture, target, { recursive: true });
  process.stdout.write(`${target}\n`);
} finally {
  await daemon?.dispose();
  await network.dispose();
}
