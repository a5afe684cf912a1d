// The two actions that undo something for a whole application, as `ruche rollback` and `ruche restore` do.
import { useState } from 'react';
import { formatList } from '../../src/base/index.ts';
import { usersOf, withoutSharedData } from '../../src/contract/wording/volumes.ts';
import { useApi, v1 } from '../data/api.ts';
import { useCluster, useStatus } from '../data/cluster.ts';
import { dateTime } from '../data/format.ts';
import { isInProgress } from '../data/stacks.ts';
import type { RevisionInfo, VolumeRecordInfo } from '../data/types.ts';
import {
  type Instant,
  instantsOf,
  LOCAL_SNAPSHOTS,
  RECORDS,
  replacedStatesOf,
  useProtection,
} from '../data/volumes.ts';
import { Action } from './action.tsx';
import { Loading, Notice } from './basics.tsx';
import { RestoreSnapshots } from './data-actions.tsx';
import { RollBack } from './deployments.tsx';
import { Select } from './fields.tsx';
import { Notices } from './plan.tsx';

const UNDO_MS = 3_600_000;

/** The caller checks that the user may operate the stack. */
export function UndoActions({ stack, latest }: { stack: string; latest: RevisionInfo | undefined }) {
  const hasData = useProtection().data?.Volumes.some(({ Stack }) => Stack === stack);
  const denied = latest && isInProgress(latest) ? 'A deployment is in progress.' : undefined;
  const target = useApi(v1('GET /stacks/{name}', { name: stack }), {
    enabled: latest !== undefined && latest.Number > 1,
    version: `${latest?.Number} ${latest?.State}`,
  }).data?.RollbackTarget;
  return (
    <>
      {target !== undefined && (
        <Action label="Roll back" subject={stack} denied={denied} outlivesButton>
          <RollBack name={stack} number={target} />
        </Action>
      )}
      {hasData && (
        <Action label="Restore" subject={`the data of ${stack}`} denied={denied} outlivesButton>
          <RestoreStack stack={stack} />
        </Action>
      )}
    </>
  );
}

function RestoreStack({ stack }: { stack: string }) {
  const { services } = useCluster();
  const clusterId = useStatus().data?.ClusterID;
  // With a version, each list is read once for this dialog.
  const records = useApi(RECORDS, { version: 'dialog' });
  const local = useApi(LOCAL_SNAPSHOTS, { version: 'dialog' });
  const saved = useApi(v1('GET /snapshots'), { version: 'dialog' });
  if (records.data === undefined || local.data === undefined) return <Loading error={records.error ?? local.error} />;

  const names = new Set(services.filter(({ Stack }) => Stack === stack).map(({ Name }) => Name));
  const own = records.data.filter((record) => usersOf(record).some((name) => names.has(name)));
  // Local snapshots must be usable while the repository is slow or down. Another cluster can share that repository.
  const backups = (saved.data ?? []).filter(({ ClusterID }) => ClusterID === clusterId);
  const unshared = withoutSharedData(
    own,
    own.filter((record) => usersOf(record).some((name) => !names.has(name))),
  );
  const shared = formatList([...new Set(own.filter((record) => !unshared.includes(record)).map(({ Name }) => Name))]);
  const replaced = replacedStatesOf(unshared, local.data.Snapshots);
  const instants = [...replaced, ...instantsOf(unshared, [...local.data.Snapshots, ...backups])];
  const gaps = [
    ...(shared
      ? [
          `This leaves out ${shared}, because another stack writes to that data too. Restore it on the page of its volume.`,
        ]
      : []),
    ...(saved.error ? [`The backups cannot be listed: ${saved.error.message}`] : []),
    ...local.data.Missing.map(({ Hostname, Reason }) => `The snapshots on ${Hostname} are not listed: ${Reason}`),
  ];
  // A user who returns here soon after a restore most likely wants to undo it.
  const [newest = instants[0]] = instants.filter(
    ({ replacedAt }) => !replacedAt || Date.now() - Date.parse(replacedAt) < UNDO_MS,
  );
  return (
    <div className="stack">
      <Notices tone="warn" texts={gaps} />
      {newest && <ChooseInstant stack={stack} records={own} instants={instants} newest={newest} />}
      {saved.isLoading && <Notice tone="busy">Listing the backups</Notice>}
      {newest === undefined && unshared.length > 0 && !saved.isLoading && (
        <p>
          The files of {stack} have no snapshot or backup. To get them, add x-ruche to its Compose file. A database dump
          is restored on the page of its volume.
        </p>
      )}
    </div>
  );
}

function ChooseInstant({
  stack,
  records,
  instants,
  newest,
}: {
  stack: string;
  records: readonly VolumeRecordInfo[];
  instants: readonly Instant[];
  newest: Instant;
}) {
  // The choice must not change when a newer backup is listed.
  const [chosen, setChosen] = useState(newest);
  const leftOutOf = ({ volumeIds }: Instant) => records.filter(({ ID }) => !volumeIds.has(ID));
  const describe = (instant: Instant) => {
    const [{ Time, Local }] = instant.snapshots;
    const share = leftOutOf(instant).length > 0 ? `, ${instant.volumeIds.size} of ${records.length} volumes` : '';
    if (instant.replacedAt) return `${dateTime(instant.replacedAt)} (before the restore${share})`;
    const kind = Local?.Reason === 'release' ? 'snapshot for a release' : 'snapshot';
    return `${dateTime(Time)} (${Local === undefined ? 'backup' : kind}${share})`;
  };
  const leftOut = [...new Set(leftOutOf(chosen).map(({ Name }) => Name))];
  return (
    <RestoreSnapshots name={stack} snapshots={chosen.snapshots}>
      <Select
        label="Return to"
        value={chosen.id}
        onChange={(id) => setChosen(instants.find((instant) => instant.id === id) ?? chosen)}
        options={Object.fromEntries(instants.map((instant) => [instant.id, describe(instant)]))}
      />
      {leftOut.length > 0 && (
        <Notice tone="warn">
          The current data stays in {formatList(leftOut)}, so the services may disagree afterward.
        </Notice>
      )}
    </RestoreSnapshots>
  );
}
