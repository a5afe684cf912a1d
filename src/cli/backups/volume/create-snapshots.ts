/** `ruche volume snapshot create` */
import { fetchApi } from '../../../client/index.ts';
import { findStackData, v1 } from '../../../contract/index.ts';
import { describeVolumes, type Service } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import type { ListFlags } from '../../shared/options.ts';
import { formatUtcTime, printJson, printNote, printPlain } from '../../shared/output.ts';
import { START_OPTIONS } from '../../shared/volumes/operation.ts';
import { shortId } from '../../shared/volumes/output.ts';

export async function createSnapshots(Name: string, flags: ConnectionOptions & ListFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const snapshots = await fetchApi(daemon, v1('POST /local-snapshots', { body: { Name } }), START_OPTIONS);
  if (flags.json) printJson(snapshots);
  else if (flags.quiet) printPlain(...snapshots.map(({ ID }) => shortId(ID)));
  else
    for (const { ID, Volume, Hostname, Local } of snapshots)
      printPlain(
        `Created snapshot ${shortId(ID)} of volume ${Volume} on ${Hostname}. It expires at ${formatUtcTime(Local?.ExpiresAt)}.`,
      );

  if (new Set(snapshots.map(({ NodeID }) => NodeID)).size > 1)
    printNote('Warning: the volumes are on several nodes, so their snapshots do not show the same instant.');
  const services = await fetchApi<Service[]>(daemon, '/services');
  const { records = [] } = findStackData(Name, services, await fetchApi(daemon, v1('GET /volume-records'))) ?? {};
  const omitted = records.filter(({ ID }) => !snapshots.some(({ VolumeIDs }) => VolumeIDs?.includes(ID)));
  const names = [...new Set(omitted.map((record) => record.Name))];
  if (names.length > 0) printNote(`Warning: no snapshot was taken of ${describeVolumes(names)}.`);
}
