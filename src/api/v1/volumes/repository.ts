import {
  emptySchema,
  type RepositoryInfo,
  type RepositoryRequest,
  repositoryRequestSchema,
  repositorySchema,
} from '../../../contract/index.ts';
import { findRepository, repositoryUpdate, requireRepository } from '../../../control/index.ts';
import {
  type BackupLocation,
  clockOffsetMs,
  DEFAULT_RETENTION,
  LEVEL_0_3,
  parseBackupLocation,
  parseCron,
  type RepositoryCredentials,
  timestamp,
} from '../../../model/index.ts';
import { requireFeature, type View } from '../../../store/index.ts';
import { readRequest } from '../../access/requests.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import { route, unboundedRoute } from '../../http/route.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Operation } from '../openapi.ts';

const PATH = '/ruche/v1/backup-repository';

export function repositoryOperations(ports: ApiPorts): readonly Operation[] {
  return [
    {
      id: 'getBackupRepository',
      summary: 'Get the settings of the backup repository, without its secrets',
      response: repositorySchema,
      route: route(`GET ${PATH}`, 'backupRepository', 'read', async ({ signal }) =>
        json(describeRepository(await consistentView(ports.swarm, signal))),
      ),
    },
    {
      id: 'setBackupRepository',
      summary:
        'Open or create a restic repository, and use it for all backups. With the same location, omitted settings are kept.',
      request: repositoryRequestSchema,
      response: repositorySchema,
      route: unboundedRoute(`POST ${PATH}`, 'backupRepository', 'update', (exchange) => setRepository(ports, exchange)),
    },
    {
      id: 'removeBackupRepository',
      summary: 'Stop using the backup repository. Its snapshots remain.',
      response: emptySchema,
      route: route(`DELETE ${PATH}`, 'backupRepository', 'delete', async ({ signal }) => {
        await commit(ports.swarm, signal, 'the backup repository', (view, now) =>
          repositoryUpdate(view, undefined, now),
        );
        return json({});
      }),
    },
  ];
}

async function setRepository(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const { signal } = exchange;
  const request = await readRequest(exchange, repositoryRequestSchema);
  const location = parseBackupLocation(request.Location);
  if (location === undefined)
    throw invalid(
      'the location must look like s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH, sftp://USER@HOST:PORT//PATH or /PATH',
    );
  const Location = location.text;
  exchange.subject = { id: undefined, name: Location };
  const view = await consistentView(ports.swarm, signal);
  requireFeature(view, { name: 'a backup repository', level: LEVEL_0_3 });
  const stored = findRepository(view);
  const current = stored?.Spec.Location === Location ? stored : undefined;
  const Credentials = credentialsOf(location, request, current?.Internal.Credentials);
  const { ClusterSchedule = current?.Spec.ClusterSchedule } = request;
  const schedule = ClusterSchedule ? parseCron(ClusterSchedule) : undefined;
  if (schedule?.kind === 'invalid')
    throw invalid(`the schedule of the cluster's backups is invalid: ${schedule.reason}`);
  const Retention = { ...(current?.Spec.Retention ?? DEFAULT_RETENTION), ...request.Retention };
  const Spec = { Location, Retention, ...(ClusterSchedule && { ClusterSchedule }) };

  const IsNew = await requireVolumes(ports).openRepository({ Location, Credentials }, signal);
  await commit(ports.swarm, signal, 'the backup repository', (latest, now) =>
    repositoryUpdate(latest, { Spec, Credentials }, now),
  );
  return json({ ...Spec, IsNew } satisfies RepositoryInfo);
}

function credentialsOf(
  { kind }: BackupLocation,
  request: RepositoryRequest,
  current: RepositoryCredentials | undefined,
): RepositoryCredentials {
  const { Password = current?.Password, S3 = current?.S3, Sftp = current?.Sftp } = request;
  if (Password === undefined) throw invalid('the repository needs a password (--password-file)');
  if (S3 !== undefined && kind !== 's3') throw invalid('S3 credentials need a location that starts with s3:');
  if (Sftp !== undefined && kind !== 'sftp') throw invalid('an SSH key needs a location that starts with sftp:');
  if (S3 === undefined && kind === 's3') throw invalid('an S3 repository needs --access-key-id and --secret-key-file');
  if (Sftp === undefined && kind === 'sftp') throw invalid('an SFTP repository needs --ssh-key and --known-hosts');
  return { Password, ...(S3 && { S3 }), ...(Sftp && { Sftp }) };
}

function describeRepository(view: View): RepositoryInfo {
  const { Spec, Internal } = requireRepository(view);
  const { Maintenance } = Internal;
  return {
    ...Spec,
    ...(Maintenance && { MaintainedAt: timestamp(Maintenance.At + clockOffsetMs(view)) }),
    ...(Maintenance?.Error !== undefined && { MaintenanceError: Maintenance.Error }),
  };
}
