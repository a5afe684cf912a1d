import { describeDataLoss, describeStandby, formatCopyAge } from '../../src/contract/wording/protection.ts';
import { usersOf } from '../../src/contract/wording/volumes.ts';
import { isHostPath } from '../../src/model/wording/index.ts';
import { Action } from '../components/action.tsx';
import { useBackups } from '../components/backups.tsx';
import { Failure, Loading, NotFound, Notice, Page, Stat } from '../components/basics.tsx';
import { BackUp, TakeSnapshot } from '../components/data-actions.tsx';
import { VolumeSize } from '../components/growth.tsx';
import { NodeLink, UsedBy } from '../components/objects.tsx';
import { Notices } from '../components/plan.tsx';
import { SwitchAction } from '../components/protection.tsx';
import { useApi } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { VolumeProtection, VolumeRecordInfo } from '../data/types.ts';
import { RECORDS, useProtection, VOLUMES_MS } from '../data/volumes.ts';
import { VolumeTimeline } from './volume-timeline.tsx';

/** @param id The ID of the volume's record, which stays the same through moves and restores. */
export function VolumePage({ id }: { id: string }) {
  const { data: records, error } = useApi(RECORDS, { everyMs: VOLUMES_MS });
  if (records === undefined) return <Loading error={error} />;
  const record = records.find(({ ID }) => ID === id);
  return record === undefined ? <NotFound what="volume" /> : <Volume record={record} records={records} />;
}

function Volume({ record, records }: { record: VolumeRecordInfo; records: readonly VolumeRecordInfo[] }) {
  const { ID, Name, NodeID, Hostname, Stack, Problem } = record;
  const { services, nodeById } = useCluster();
  const { data, error } = useProtection();
  const protection = data?.Volumes.find((volume) => volume.ID === ID);
  const node = nodeById.get(NodeID);
  const writers = services.filter((service) => usersOf(record).includes(service.Name));
  const backup = useBackups().data?.find(({ ServiceID }) => writers.some((writer) => writer.ID === ServiceID));
  // As in `ruche backup now`, a writer that has backups is preferred, and a job is the last choice.
  const saved = backup ?? writers.find(({ Mode }) => !Mode.endsWith('job')) ?? writers[0];
  const denied =
    denial.operate(Stack) ?? (isHostPath(Name) ? 'Host paths have neither snapshots nor backups.' : undefined);
  return (
    <Page
      title={Name}
      about={
        <span className="row">
          Data on {node ? <NodeLink id={NodeID} /> : `${Hostname} (removed)`} · <UsedBy services={writers} />
        </span>
      }
      actions={
        <>
          <Action label="Take a snapshot" subject={`of ${Name}`} denied={denied}>
            <TakeSnapshot volume={Name} />
          </Action>
          <Action
            label="Back up"
            subject={Name}
            denied={denied ?? (saved ? undefined : 'No service writes to it.')}
            outlivesButton
          >
            <BackUp service={saved?.Name} />
          </Action>
          {protection && <SwitchAction volume={protection} isDataMissing={Problem !== undefined} />}
        </>
      }
    >
      <Failure error={error} />
      {node?.State === 'down' && <Notice tone="bad">{Hostname} has this data, and it is down.</Notice>}
      {Problem && <Notice tone="bad">{sentence(Problem)}</Notice>}
      {backup?.Problem && <Notice tone="warn">The backup needs attention: {backup.Problem}</Notice>}
      <Notices tone="warn" texts={backup?.Warnings?.map(sentence) ?? []} />
      {protection && <Protection volume={protection} />}
      {!isHostPath(Name) && <VolumeSize recordId={ID} />}
      <VolumeTimeline record={record} records={records} />
    </Page>
  );
}

function Protection({ volume: { Standby, IfNodeFails, IfAllNodesFail } }: { volume: VolumeProtection }) {
  return (
    <>
      {Standby?.Problem && <Notice tone="warn">The standby needs attention: {Standby.Problem}</Notice>}
      <div className="stats facts">
        <Stat label="Lost if its node fails" value={sentence(describeDataLoss(IfNodeFails))} />
        <Stat label="Lost if all nodes fail" value={sentence(describeDataLoss(IfAllNodesFail))}>
          {IfAllNodesFail.Source === 'none' && 'Only a backup protects against this.'}
        </Stat>
        <Stat label="Standby" value={Standby ? describeStandby(Standby) : 'None'}>
          {Standby && `It is updated every ${formatCopyAge(Standby.IntervalMs)}. `}
          {Standby?.FailoverObstacle && `It would not take over by itself: ${Standby.FailoverObstacle}.`}
          {!Standby &&
            IfNodeFails.Source !== 'replicas' &&
            'The label ruche.volume.standby keeps a copy on another node.'}
        </Stat>
      </div>
    </>
  );
}
