/** Spells out the commands that Ruche recommends. This file also runs in a browser. */
import { formatShellArgument } from '../base/index.ts';
import { commandLine as line } from './names.ts';
import type { Remedy } from './remedy.ts';

const option = (name: string, value: string | number | undefined) => (value === undefined ? [] : [name, value]);
const repeated = (name: string, values: readonly string[] = []) => values.flatMap((value) => [name, value]);

/** Ends a command with the archive of a volume. It is outside the project, from which a deployment could upload it. */
function withArchive(command: string, volume: string): string {
  // The name of a volume can be a host path.
  const name = volume.replace(/.*\//, '').replace(/^-+/, '');
  return `${command} ~/${formatShellArgument(`${name}.tar`)}`;
}

/** A word in capitals stands for a value that only the user knows. */
const commands: { readonly [Kind in Remedy['Kind']]: (remedy: Remedy & { Kind: Kind }) => string } = {
  'add-node': () => 'ruche node add USER@HOST',
  'assess-failures': () => 'ruche what-if',
  'cancel-rebalance': () => 'ruche rebalance --cancel',
  'cancel-verification': () => 'ruche backup verify --cancel',
  'check-network': () => 'ruche network doctor',
  'choose-name-servers': () => 'ruche ingress enable --dns-servers NODE,NODE,NODE',
  'create-cluster': () => 'ruche init',
  'create-unencrypted-cluster': () => 'ruche init --no-encryption',
  'decline-encryption': () => 'ruche cluster update --no-encryption',
  'deploy-newest-images': () => 'ruche deploy --pull always',
  deploy: () => 'ruche deploy',
  'enable-access-log': () => 'ruche ingress enable --access-log on',
  'enable-encryption': () => 'ruche cluster update --encryption',
  'enable-endpoint': () => 'ruche endpoint enable',
  'enable-ingress': () => 'ruche ingress enable',
  'enable-zone': () => 'ruche ingress enable --dns-zone SUBDOMAIN',
  'force-new-cluster': () => 'ruche init --force-new-cluster',
  'inspect-cluster': () => 'ruche cluster inspect',
  'inspect-endpoint': () => 'ruche endpoint status',
  'inspect-ingress': () => 'ruche ingress status',
  'list-backups': () => 'ruche backup ls',
  'list-destinations': () => 'ruche notify ls',
  'list-images': () => 'ruche image ls',
  'list-node-labels': () => 'ruche node ls --json',
  'list-nodes': () => 'ruche node ls',
  'list-operations': () => 'ruche volume history',
  'list-services': () => 'ruche ps --all-stacks',
  'list-stacks': () => 'ruche stack ls',
  'list-trash': () => 'ruche volume ls --trash',
  'list-trust-rules': () => 'ruche sso trust ls',
  'list-volumes': () => 'ruche volume ls',
  'plan-deployment': () => 'ruche deploy --dry-run',
  'print-join-command': () => 'ruche join-token worker',
  'print-unlock-key': () => 'docker swarm unlock-key',
  rebalance: () => 'ruche rebalance',
  'release-upgrade': () => 'ruche cluster release',
  'repair-backups': () => 'ruche backup verify --repair',
  'rotate-ca': () => 'docker swarm ca --rotate',
  'set-repository': () => 'ruche backup repository set LOCATION',
  'show-roles': () => 'ruche whoami',
  'show-status': () => 'ruche status',
  'upgrade-cluster': () => 'ruche cluster upgrade',
  'verify-backups': () => 'ruche backup verify',

  'replace-node': ({ NodeID, Name = NodeID }) => line('ruche node replace', Name),
  'inspect-node': ({ NodeID, Name = NodeID }) => line('docker node ps', Name),
  'activate-node': ({ NodeID, Name = NodeID }) => line('ruche node update --availability active', Name),
  'set-public-address': ({ NodeID, Name = NodeID }) =>
    line('ruche node update --label-add ruche.public-address=ADDRESS', Name),
  'promote-node': ({ Node }) => line('ruche node update --role manager', Node),
  'remove-node': ({ Node, IsForced }) => line('ruche node rm', IsForced && '--force', Node),
  'set-node-label': ({ Node, Label, Value }) => line('ruche node update --label-add', `${Label}=${Value}`, Node),
  'set-cluster-label': ({ Label, Value }) => line('ruche cluster update --label-add', `${Label}=${Value}`),
  'leave-cluster': ({ IsForced }) => line('ruche leave', IsForced && '--force'),
  'check-host': () => 'ruche doctor',
  'start-daemon': () => 'systemctl start ruche',
  'restart-daemon': () => 'systemctl restart ruche',
  'enable-daemon': () => 'systemctl enable ruche',
  'read-daemon-log': () => 'journalctl -u ruche',
  'unlock-manager': () => 'docker swarm unlock',
  'read-pool-log': () => 'journalctl -u ruche --grep pool',
  'read-space-log': () => 'journalctl -u ruche --grep "free space"',
  'kill-container': ({ Container }) => line('docker kill', Container),
  'unpause-container': ({ Container }) => line('docker unpause', Container),
  'remove-engine-container': ({ Container }) => `${line('docker stop', Container)} && ${line('docker rm', Container)}`,
  'remove-engine-network': ({ Name }) => line('docker network rm', Name),

  'trust-author': ({ User }) => line('ruche deploy --trust', User),
  'grant-privileges': ({ User, Stack, PreviewsOnly, Allow }) =>
    line(
      `${line('ruche user grant', User)} --role operator`,
      ...option('--stack', Stack),
      PreviewsOnly && '--previews-only',
      ...repeated('--allow', Allow),
    ),

  'accept-backup-size': ({ Service }) => line('ruche backup now', Service, '--accept-size'),
  'back-up': ({ Service }) => line('ruche backup now', Service),
  'cancel-backup': ({ Service }) => line('ruche backup now --cancel', Service),
  'cancel-run': ({ Service }) => line('ruche cron cancel', Service),
  'dump-database': ({ Service }) => line('ruche backup now', Service, '--dump'),
  'upgrade-data': ({ Service }) => line('ruche deploy --upgrade-data', Service),
  'deploy-detached': ({ Service }) => line('ruche deploy --detach', Service),
  'inspect-rollout': ({ Service }) => line('ruche rollout status', Service),
  'list-runs': ({ Service }) => line('ruche cron ls', Service),
  'remove-constraint': ({ Service, Constraint }) => line('docker service update --constraint-rm', Constraint, Service),
  'remove-service': ({ Service }) => line('docker service rm', Service),
  'require-affinity': ({ Service }) => line('docker service update --label-add ruche.volume.affinity=require', Service),
  'restore-earlier-data': ({ Service }) => line('ruche restore', Service, '--at', 'TIME'),
  'cancel-canary': ({ Service }) => line('ruche rollout cancel', Service),
  explain: ({ Service }) => line('ruche explain', Service),
  'force-rollout': ({ Service }) => line('ruche rollout force', Service),
  'promote-canary': ({ Service }) => line('ruche rollout promote', Service),
  'read-logs': ({ Service }) => line('ruche logs', Service),
  'read-previous-logs': ({ Service }) => line('ruche logs --previous', Service),
  'read-run-logs': ({ Service, Run }) => line('ruche cron logs', Service, Run),
  // Resuming a schedule computes its next time again.
  'reset-schedule': ({ Service }) =>
    ['--label-add ruche.cron.suspend=true', '--label-rm ruche.cron.suspend']
      .map((change) => line(`docker service update -d ${change}`, Service))
      .join(' && '),
  'resolve-image': ({ Service }) => line('docker service update --force', Service),
  restart: ({ Service }) => line('ruche restart', Service),
  'roll-back': ({ Service }) => line('docker service rollback', Service),
  'run-job': ({ Service }) => line('ruche cron run', Service),
  'scale-to-one': ({ Service }) => `${line('ruche scale', Service)}=1`,
  'scale-to-zero': ({ Service }) => `${line('ruche scale', Service)}=0`,
  'set-replicas': ({ Service, Replicas }) => line('docker service scale', `${Service}=${Replicas}`),
  'stop-services': ({ Services }) => line('ruche scale', ...Services.map((name) => `${name}=0`)),

  'cancel-deployment': ({ Stack }) => line('ruche stack cancel', Stack),
  'follow-deployment': ({ Stack }) => line('ruche stack wait', Stack),
  'list-revisions': ({ Stack }) => line('ruche stack history', Stack),
  'list-variables': ({ Stack }) => line('ruche env ls -p', Stack),
  'restore-stack': ({ Stack, RemovedAt, AllowEmptyVolumes }) =>
    line(
      'ruche restore',
      Stack,
      '--from-trash',
      ...option('--at', RemovedAt),
      AllowEmptyVolumes && '--allow-empty-volumes',
    ),
  'roll-back-stack': ({ Stack, Revision, WithData }) => line('ruche rollback', Stack, Revision, WithData && '--data'),
  'trash-stack': ({ Stack }) => line('ruche stack rm', Stack, '--volumes'),
  'remove-stack': ({ Stack }) => line('ruche stack rm', Stack),
  'drill-backup': ({ Stack }) => line('ruche backup drill', Stack),
  'cancel-drill': ({ Stack }) => line('ruche backup drill --cancel', Stack),
  'remove-preview': ({ Stack, Preview }) => line('ruche stack rm', Stack, '--preview', Preview),
  'enable-previews': ({ Stack, Allow, MaxReplicas, MaxNetworks, Memory }) =>
    line(
      'ruche stack previews enable',
      Stack,
      ...repeated('--allow', Allow),
      ...option('--max-replicas', MaxReplicas),
      ...option('--max-networks', MaxNetworks),
      ...option('--memory', Memory),
    ),
  'remove-image': ({ Stack, Image }) => line('ruche image rm', ...option('--stack', Stack), Image),
  'store-registry-login': ({ Stack, Registry }) => line('ruche registry login', ...option('--stack', Stack), Registry),
  'apply-variables': ({ Stack }) => line('ruche env deploy', ...option('--stack', Stack)),
  'set-variable': ({ Name }) => line('ruche env set', Name),
  'remove-variable': ({ Name }) => line('ruche env rm', Name),
  'rotate-config': ({ Name }) => line('ruche config rotate', Name, 'FILE'),
  'rotate-secret': ({ Name }) => line('ruche secret rotate', Name, 'FILE'),
  'remove-config': ({ Name }) => line('ruche config rm', Name),
  'remove-network': ({ Name }) => line('ruche network rm', Name),
  'remove-secret': ({ Name }) => line('ruche secret rm', Name),

  'accept-volume': ({ Volume }) => line('ruche volume reset', Volume),
  'cancel-move': ({ OperationID }) => line('ruche volume move --cancel', OperationID),
  'cancel-restore': ({ OperationID, IsConfirmed }) =>
    line('ruche volume restore --cancel', OperationID, IsConfirmed && '--yes'),
  'create-volume': ({ Volume }) => line('docker volume create', Volume),
  'export-copy': ({ Volume, Node }) => line(withArchive(line('ruche volume export', Volume), Volume), '--node', Node),
  'export-snapshot': ({ Volume, SnapshotID }) =>
    line(withArchive(line('ruche volume export', Volume), Volume), '--snapshot', SnapshotID),
  'export-volume': ({ Volume }) => withArchive(line('ruche volume export', Volume), Volume),
  'import-volume': ({ Volume, From, Node, Stack }) =>
    line(withArchive(line('ruche volume import', Volume), From), ...option('--stack', Stack), '--node', Node),
  'list-snapshots': ({ Volume }) => line('ruche volume snapshot ls', Volume),
  'move-data': ({ Replica, Node }) => line('ruche volume move', Replica, Node),
  'purge-volumes': ({ Volumes, Node }) => line('ruche volume rm --purge', ...Volumes, ...option('--node', Node)),
  'remove-copy': ({ Volumes, Node }) => line('ruche volume rm', ...Volumes, '--node', Node),
  'remove-volume': ({ Volume }) => line('ruche volume rm', Volume),
  'reset-volume': ({ Volume, Node }) => line('ruche volume reset', Volume, ...option('--node', Node)),
  'restore-on-node': ({ Volume }) => line('ruche volume restore', Volume, '--snapshot', 'ID', '--node', 'NODE'),
  'load-dump-into-stack': ({ Service, Stack }) =>
    line('ruche volume restore', Service, '--snapshot', 'latest', '--to-stack', Stack),
  'restore-snapshots': ({ SnapshotIDs, Node, Volume }) =>
    line(
      'ruche volume restore',
      ...repeated('--snapshot', SnapshotIDs),
      ...option('--node', Node),
      ...option('--as', Volume),
    ),
  'restore-volume': ({ Volume }) => line('ruche restore', Volume, '--from-trash'),
  'open-lost-writes': ({ Service, At }) => line('ruche exec --from-trash --at', At, Service),
  'save-dump': ({ Service, SnapshotID }) =>
    line('ruche volume restore', Service, '--snapshot', SnapshotID, '--output', 'FILE'),
  'search-snapshots': ({ Name }) => line('ruche volume snapshot ls', Name),
  'switch-to-standby': ({ Replica, Node }) => line('ruche volume move', Replica, Node, '--accept-data-loss'),
  'use-copy': ({ Volumes, Node }) => line('ruche volume reset', ...Volumes, '--to', Node),
};

/** Reports whether `commandOf` can render a remedy. A newer manager can send other kinds. */
export function isKnownRemedy({ Kind }: Remedy): boolean {
  return Object.hasOwn(commands, Kind);
}

/** Returns the command that carries out a remedy. */
export function commandOf(remedy: Remedy): string {
  // The type of the table guarantees that each function takes the remedies of its key.
  return (commands[remedy.Kind] as (remedy: Remedy) => string)(remedy);
}

/** Returns the command in quotation marks, for the middle of a sentence. */
export function quoteCommand(remedy: Remedy): string {
  return `"${commandOf(remedy)}"`;
}
