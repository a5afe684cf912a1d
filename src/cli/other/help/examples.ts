import type { Command } from 'commander';

/** The examples in `--help` and in docs/reference/cli.md, by the full name of the command. */
export const examples: Readonly<Record<string, readonly string[]>> = {
  ruche: [
    'ruche cluster create root@192.0.2.1 root@192.0.2.2 root@192.0.2.3',
    'cd shop && ruche deploy',
    'ruche logs -f web',
    'ruche status',
    'ruche restore --at 10m',
  ],
  'ruche rollback': ['ruche rollback', 'ruche rollback --data', 'ruche rollback shop 4'],
  'ruche env ls': ['ruche env ls', 'ruche env ls -p shop-staging --show-values'],
  'ruche env set': [
    'ruche env set MODE=production',
    'ruche env set -p shop --deploy LOG_LEVEL=debug',
    'ruche env set --generate DB_PASSWORD',
    'ruche env set API_KEY < key.txt',
  ],
  'ruche env deploy': ['ruche env deploy', 'ruche env deploy -p shop --dry-run'],
  'ruche stack usage': ['ruche stack usage', 'ruche stack usage shop --range week'],
  'ruche env rm': ['ruche env rm MODE'],
  'ruche env import': ['ruche env import production.env'],
  'ruche daemon': ['ruche daemon --config /etc/ruche/ruche.json'],
  'ruche cluster create': [
    'ruche cluster create root@192.0.2.1 root@192.0.2.2 root@192.0.2.3',
    'ruche cluster create --advertise eth1 --name staging admin@server1:2222',
  ],
  'ruche cluster restore': [
    'ruche cluster restore s3:https://s3.example.com/backups --password-file password --access-key-id ruche --secret-key-file secret root@192.0.2.1',
    'ruche cluster restore /mnt/backups --password-file password --lab rehearsal',
    'ruche cluster restore --offline swarm.backup --passphrase-file passphrase --advertise-addr eth0',
  ],
  'ruche cluster upgrade': ['ruche cluster upgrade', 'ruche cluster upgrade --packages ./release server2'],
  'ruche cluster reboot': ['ruche cluster reboot --dry-run', 'ruche cluster reboot server2 server3'],
  'ruche cluster update': [
    'ruche cluster update --encryption',
    'ruche cluster update --label-add ruche.eviction.pause=2m',
  ],
  'ruche node add': ['ruche node add root@192.0.2.4', 'ruche node add --role manager admin@server4 admin@server5'],
  'ruche node update': [
    'ruche node update --availability drain node2',
    'ruche node update --label-add zone=a --label-rm rack node2',
    'ruche node update --role manager node2 node3',
  ],
  'ruche node rm': ['ruche node rm server4', 'ruche node rm server4 --move-to server5'],
  'ruche node replace': ['ruche node replace server2 root@192.0.2.4', 'ruche node replace server2 --dry-run'],
  'ruche init': ['ruche init', 'ruche init --advertise-addr eth1 --default-addr-pool 10.20.0.0/16'],
  'ruche join': ['ruche join --token SWMTKN-1-... 192.0.2.10:2377', 'ruche join --token-file token manager1 manager2'],
  'ruche join-token': ['ruche join-token manager', 'ruche join-token --quiet worker'],
  'ruche leave': ['ruche leave', 'ruche leave -H ssh://admin@worker3'],
  'ruche ps': ['ruche ps', 'ruche ps --all web', 'ruche ps --stack shop', "ruche ps --format '{{.Name}} {{.Node}}'"],
  'ruche restart': ['ruche restart web', 'ruche restart --stack shop --yes'],
  'ruche scale': ['ruche scale web=3 worker=0'],
  'ruche stack rollback': ['ruche stack rollback shop', 'ruche stack rollback shop 4'],
  'ruche stack rm': [
    'ruche stack rm',
    'ruche stack rm shop',
    'ruche stack rm --volumes shop',
    'ruche stack rm --preview pr-12 --yes',
  ],
  'ruche stack previews enable': [
    'ruche stack previews enable shop-staging',
    'ruche stack previews enable shop-staging --limit 20 --ttl 3d',
    'ruche stack previews enable shop-staging --domain previews.example.net --allow secret:test_license',
  ],
  'ruche stack previews disable': ['ruche stack previews disable shop-staging'],
  'ruche secret create': [
    'ruche secret create api_key key.txt',
    'openssl rand -hex 32 | ruche secret create session_key -',
  ],
  'ruche config create': ['ruche config create site nginx.conf'],
  'ruche network create': ['ruche network create proxy'],
  'ruche secret rotate': [
    'ruche secret rotate shop_api_key new-key.txt',
    'openssl rand -hex 32 | ruche secret rotate shop_session_key -',
  ],
  'ruche recipe add': ['ruche recipe add postgres', 'ruche recipe add postgres --directory deploy/db'],
  'ruche config rotate': ['ruche config rotate site nginx.conf'],
  'ruche run': ['ruche run shop_web sh', 'ruche run shop_migrate', 'ruche run shop_web npm run import < products.csv'],
  'ruche cp': ['ruche cp shop_web:/data/settings.yaml .', 'ruche cp settings.yaml shop_web:/data/'],
  'ruche env copy': ['ruche env copy shop --stack shop-staging'],
  'ruche ingress enable': [
    'ruche ingress enable',
    'ruche ingress enable --node-label ingress=true',
    'ruche ingress enable --trusted-proxies 192.0.2.0/24 --proxy-protocol',
    'ruche ingress enable --acme-email admin@example.com --access-log local',
  ],
  'ruche image upload': [
    'docker save shop-web:v2 | ruche image upload --stack shop',
    'docker save web:amd64 web:arm64 | ruche image upload --stack shop --tag web:v2',
  ],
  'ruche image ls': ['ruche image ls'],
  'ruche image rm': ['ruche image rm --stack shop shop-web:v1'],
  'ruche registry login': [
    'ruche registry login --username deploy --password-stdin ghcr.io < token.txt',
    'ruche registry login --stack shop registry.example.com:5000',
    'ruche registry login --helper ecr-login 123456789012.dkr.ecr.eu-west-1.amazonaws.com',
  ],
  'ruche registry ls': ['ruche registry ls'],
  'ruche registry logout': ['ruche registry logout --stack shop registry.example.com:5000'],
  'ruche notify create': [
    'ruche notify create ops --cluster-name production --url-file slack-webhook.txt',
    'ruche notify create shop-team --stack shop --format ntfy https://push.example.com/shop',
    'ruche notify create monitor --format heartbeat --interval 5m --url-file heartbeat-url.txt',
  ],
  'ruche notify test': ['ruche notify test ops'],
  'ruche ingress renew': ['ruche ingress renew shop.example.com'],
  'ruche ingress ca': ['ruche ingress ca > ingress-ca.pem'],
  'ruche endpoint enable': [
    'ruche endpoint enable --name swarm.example.com',
    'ruche endpoint enable --cert chain.pem --key key.pem',
  ],
  'ruche endpoint rotate-ca': ['ruche endpoint rotate-ca', 'ruche endpoint rotate-ca --grace 0'],
  'ruche login': [
    'ruche login https://swarm.example.com:2378 -u alice',
    'ruche login manager1 --fingerprint sha256:... --token-file token',
  ],
  'ruche user create': [
    'ruche user create alice --role operator --stack shop',
    'ruche user create ci --role operator --stack shop --no-password',
  ],
  'ruche user grant': ['ruche user grant alice --role operator --stack shop --allow network:proxy'],
  'ruche token create': [
    'ruche token create deploy --user ci --ttl 90d',
    'ruche token create deploy --stack shop --allow host:shop.example.com',
    'ruche token create monitoring --read-only',
  ],
  'ruche sso grant': ['ruche sso grant shop-team --role operator --stack shop'],
  'ruche sso trust add': [
    'ruche sso trust add shop-ci --github acme/shop --branch main --role operator --stack shop',
    'ruche sso trust add shop-previews --gitlab acme/shop --role operator --stack shop-staging --previews-only',
  ],
  'ruche deploy': [
    'ruche deploy',
    'ruche deploy web worker',
    'ruche deploy -p shop-staging --preview pr-12 --with-data',
    'ruche deploy --yes --timeout 30m',
    'ruche deploy --rehearse --dry-run',
    'ruche deploy --dry-run -f compose.yaml -f staging.yaml -p shop-staging',
    'ruche deploy --offline --json',
  ],
  'ruche exec': [
    'ruche exec web',
    'ruche exec -u root web.2 cat /etc/hosts',
    'ruche exec db pg_dump shop > shop.sql',
    'ruche exec --at 10m db psql -U postgres',
  ],
  'ruche port-forward': [
    'ruche port-forward db 15432:5432',
    'ruche port-forward web.2 8080:80 9090',
    'ruche port-forward web :80  # uses a free local port',
  ],
  'ruche completion': [
    'source <(ruche completion bash)  # in ~/.bashrc',
    'source <(ruche completion zsh)   # in ~/.zshrc, after compinit',
    'ruche completion fish > ~/.config/fish/completions/ruche.fish',
  ],
  'ruche logs': [
    'ruche logs -f web',
    'ruche logs shop_web --since 1d --grep "timeout|refused"',
    'ruche logs shop_web --previous --tail 50',
    'ruche logs shop_web shop_db -f --tail 0',
    'ruche logs shop_web --access --grep " status=5"',
  ],
  'ruche audit': [
    'ruche audit --since 2h --object shop_',
    'ruche audit --user alice --action exec',
    'ruche audit --result denied --json',
  ],
  'ruche backup now': [
    'ruche backup now',
    'ruche backup now shop_db',
    'ruche backup now --output swarm.backup --passphrase-file passphrase',
  ],
  'ruche backup drill': ['ruche backup drill', 'ruche backup drill shop --json'],
  'ruche backup verify': [
    'ruche backup verify',
    'ruche backup verify --repair',
    'ruche backup verify swarm.backup --passphrase-file passphrase',
  ],
  'ruche backup repository set': [
    'ruche backup repository set /mnt/backups --password-file password --keep-daily 14',
    'ruche backup repository set s3:https://s3.example.com/backups --password-file password --access-key-id ruche --secret-key-file secret',
  ],
  'ruche volume inspect': ['ruche volume inspect shop_data'],
  'ruche volume rm': ['ruche volume rm shop_data --node node2', 'ruche volume rm --purge shop_data'],
  'ruche volume reset': ['ruche volume reset shop_data', 'ruche volume reset shop_data --to node3'],
  'ruche volume move': ['ruche volume move shop_db node3', 'ruche volume move shop_queue.2 node4 --dry-run'],
  'ruche volume snapshot ls': ['ruche volume snapshot ls shop_data'],
  'ruche volume snapshot create': ['ruche volume snapshot create shop', 'ruche volume snapshot create shop_db'],
  'ruche restore': [
    'ruche restore --at 10m',
    'ruche restore db --at 2030-01-31T08:00Z',
    'ruche restore shop --from-trash',
    'ruche restore shop_data --from-trash --at 2h',
  ],
  'ruche volume restore': [
    'ruche volume restore shop_data --at 10m',
    'ruche volume restore shop_data --snapshot 4f2a9c1e --node node3',
    'ruche volume restore shop_db --snapshot latest',
    'ruche volume restore shop_db --snapshot latest --output dump.sql',
  ],
  'ruche migrate check': ['ruche migrate check -H ssh://root@manager1'],
  'ruche migrate export': ['ruche migrate export swarm.export --passphrase-file passphrase'],
  'ruche migrate import': ['ruche migrate import swarm.export --passphrase-file passphrase'],
  'ruche status': ['ruche status', 'ruche status --json | jq .Quorum'],
  'ruche top': ['ruche top', 'ruche top --context production'],
  'ruche explain': ['ruche explain web', 'ruche explain web.2', 'ruche explain --json web | jq .Problems'],
  'ruche history': [
    'ruche history --since 1d',
    'ruche history shop_web --kind failure',
    'ruche history --node node2 --since 2030-01-31T02:00 --until 2030-01-31T04:00',
  ],
  'ruche rollout status': ['ruche rollout status web'],
  'ruche rollout force': ['ruche rollout force db'],
  'ruche rollout promote': ['ruche rollout promote web'],
  'ruche rollout cancel': ['ruche rollout cancel web'],
  'ruche rebalance': ['ruche rebalance --dry-run', 'ruche rebalance --yes web api', 'ruche rebalance --cancel'],
  'ruche what-if': ['ruche what-if', 'ruche what-if --lose-label zone=a', 'ruche what-if --drain node2 --scale web=50'],
  'ruche doctor': ['ruche doctor --json', 'sudo ruche doctor --report'],
  'ruche network doctor': ['sudo ruche network doctor'],
  'ruche lab up': ['ruche lab up --managers 1 --workers 2', 'ruche lab up --lab large --simulated-workers 1000'],
  'ruche lab exec': ['ruche lab exec node2 docker ps'],
  'ruche lab partition': ['ruche lab partition node1 / node2 node3'],
  'ruche lab wipe': ['ruche lab wipe node2 && ruche lab start node2'],
  'ruche lab kill': ['ruche lab kill node1 && ruche lab start node1'],
  'ruche lab down': ['ruche lab down --lab large'],
};

export const packExample = `
Example: package a website together with this host's Node.js:

  ruche image pack site --at /site --program node --tag site:v1 \\
    --change 'ENTRYPOINT ["node", "/site/server.js"]' --change 'EXPOSE 8080' --change 'USER nobody' \\
    --change 'HEALTHCHECK --interval=2s CMD ["node", "/site/check.js"]'

To load the image into another daemon, add: --output - | docker load`;

/** Appends the examples to the help of a command and of its subcommands. */
export function addExamples(command: Command, name = command.name()): void {
  const lines = examples[name];
  if (lines !== undefined) command.addHelpText('after', ['\nExamples:', ...lines].join('\n  '));
  for (const child of command.commands) addExamples(child, `${name} ${child.name()}`);
}
