import type { RepositoryInfo, RepositoryRequest } from '../../../contract/index.ts';
import {
  clusterScheduleOf,
  findRepository,
  repositoryUpdate,
  requireNoRehearsal,
  requireRepository,
  verificationUpdate,
} from '../../../control/index.ts';
import {
  type BackupLocation,
  clockOffsetMs,
  DEFAULT_RETENTION,
  newId,
  parseBackupLocation,
  parseCron,
  type RepositoryCredentials,
  timestamp,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';

export function repositoryHandlers(ports: ApiPorts) {
  return {
    'GET /backup-repository': async ({ signal }) => json(describeRepository(await consistentView(ports.swarm, signal))),
    'POST /backup-repository': (exchange, body) => setRepository(ports, exchange, body),
    'DELETE /backup-repository': async ({ signal }) => {
      await commit(ports.swarm, signal, 'the backup repository', (view, now) => repositoryUpdate(view, undefined, now));
      return json({});
    },
    'POST /backup-repository/verification': async ({ signal }, body) => {
      const request = { ...body, ID: newId(ports.random) };
      await commit(ports.swarm, signal, 'the backup repository', (view) => verificationUpdate(view, request));
      return json(describeRepository(await consistentView(ports.swarm, signal)));
    },
    'DELETE /backup-repository/verification': async ({ signal }) => {
      await commit(ports.swarm, signal, 'the backup repository', (view) => verificationUpdate(view, undefined));
      return json({});
    },
  } satisfies Handlers;
}

async function setRepository(ports: ApiPorts, exchange: Exchange, request: RepositoryRequest) {
  const { signal } = exchange;
  const location = requireLocation(request.Location);
  const Location = location.text;
  exchange.subject = { id: undefined, name: Location };
  const view = await consistentView(ports.swarm, signal);
  requireNoRehearsal(view);
  const stored = findRepository(view);
  const current = stored?.Spec.Location === Location ? stored : undefined;
  const Credentials = credentialsOf(location, request, current?.Internal.Credentials);
  const { ClusterSchedule = current?.Spec.ClusterSchedule } = request;
  const schedule = ClusterSchedule ? parseCron(ClusterSchedule) : undefined;
  if (schedule?.kind === 'invalid')
    throw invalid(`the schedule of the cluster's backups is invalid: ${schedule.reason}`);
  const Retention = { ...(current?.Spec.Retention ?? DEFAULT_RETENTION), ...request.Retention };
  const Spec = { Location, Retention, ...(ClusterSchedule !== undefined && { ClusterSchedule }) };

  const IsNew = await requireVolumes(ports).openRepository({ Location, Credentials }, signal);
  await commit(ports.swarm, signal, 'the backup repository', (latest, now) =>
    repositoryUpdate(latest, { Spec, Credentials, isEmpty: IsNew }, now),
  );
  const HasNewPassword =
    !IsNew && current !== undefined && current.Internal.Credentials.Password !== Credentials.Password;
  const info = describeRepository(await consistentView(ports.swarm, signal));
  return json({ ...info, IsNew, ...(HasNewPassword && { HasNewPassword }) } satisfies RepositoryInfo);
}

export function requireLocation(text: string): BackupLocation {
  const location = parseBackupLocation(text);
  if (location !== undefined) return location;
  throw invalid(
    'the location must look like s3:https://HOST/BUCKET, rest:https://HOST/PATH, sftp:USER@HOST:/PATH, sftp://USER@HOST:PORT//PATH or /PATH',
  );
}

export function credentialsOf(
  { kind }: BackupLocation,
  request: RepositoryRequest,
  current: RepositoryCredentials | undefined,
): RepositoryCredentials {
  const { Password = current?.Password, S3 = current?.S3, Sftp = current?.Sftp } = request;
  const Rest = (request.Rest ?? current?.Rest) && { ...current?.Rest, ...request.Rest };
  if (Password === undefined) throw invalid('the repository needs a password (--password-file)');
  if (S3 !== undefined && kind !== 's3') throw invalid('S3 credentials need a location that starts with s3:');
  if (Sftp !== undefined && kind !== 'sftp') throw invalid('an SSH key needs a location that starts with sftp:');
  if (Rest !== undefined && kind !== 'rest') throw invalid('a REST login needs a location that starts with rest:');
  if (S3 === undefined && kind === 's3') throw invalid('an S3 repository needs --access-key-id and --secret-key-file');
  if (Sftp === undefined && kind === 'sftp') throw invalid('an SFTP repository needs --ssh-key and --known-hosts');
  return { Password, ...(S3 && { S3 }), ...(Sftp && { Sftp }), ...(Rest && { Rest }) };
}

function describeRepository(view: View): RepositoryInfo {
  const { Spec, Internal } = requireRepository(view);
  const { Maintenance, Verification, Damage } = Internal;
  const ClusterSchedule = clusterScheduleOf(view);
  return {
    Location: Spec.Location,
    Retention: Spec.Retention,
    ...(ClusterSchedule && { ClusterSchedule }),
    ...(Maintenance && { MaintainedAt: timestamp(Maintenance.At + clockOffsetMs(view)) }),
    ...(Maintenance?.Error !== undefined && { MaintenanceError: Maintenance.Error }),
    ...(Maintenance?.RequestID !== undefined && { ServedVerification: Maintenance.RequestID }),
    ...(Maintenance?.UnprunedSnapshots !== undefined && { UnprunedSnapshots: Maintenance.UnprunedSnapshots }),
    ...(Maintenance?.MissingBackups && { MissingBackups: [...Maintenance.MissingBackups] }),
    ...(Verification && { PendingVerification: Verification.ID }),
    ...(Damage && { Damage: { ...Damage, Snapshots: [...Damage.Snapshots] } }),
  };
}
