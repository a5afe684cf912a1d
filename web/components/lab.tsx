// The host controls. Only the server of `ruche lab` has these routes.
import { useQuery } from '@tanstack/react-query';
import { COMMAND } from '../../src/commands/names.ts';
import { get, isLab, post, queries } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { denial } from '../data/session.ts';
import type { LabInfo } from '../data/types.ts';
import { Action, Confirm } from './action.tsx';
import { Notice } from './basics.tsx';

function useLab(refetchInterval: number | false = false): LabInfo | undefined {
  const enabled = isLab && denial.admin() === undefined;
  return useQuery({ queryKey: ['lab'], queryFn: () => get<LabInfo>('/lab/hosts'), enabled, refetchInterval }).data;
}

const control = (path: string) => async () => queries.setQueryData(['lab'], await post(`/lab/${path}`));
const command = (lab: LabInfo | undefined, words: string) =>
  `${COMMAND.lab} ${words}${lab?.Name === 'lab' ? '' : ` --lab ${lab?.Name}`}`;

export function HostControls({ name }: { name: string }) {
  const lab = useLab();
  const host = lab?.Hosts.find(({ Name }) => Name === name);
  const shared = { subject: name, denied: denial.admin(), kind: 'quiet' } as const;
  if (!isLab || (host === undefined && shared.denied === undefined)) return null;
  if (host?.Up === false)
    return (
      <Action key="start" label="Start" icon="power" {...shared}>
        <Confirm verb="Start" command={command(lab, `start ${name}`)} run={control(`hosts/${name}/start`)}>
          The host starts with its existing state and rejoins the cluster.
        </Confirm>
      </Action>
    );
  const others = lab?.Hosts.filter((other) => other !== host).map(({ Name }) => Name);
  return (
    <>
      <Action label="Kill" icon="power" {...shared}>
        <Confirm verb="Kill" isDestructive command={command(lab, `kill ${name}`)} run={control(`hosts/${name}/kill`)}>
          This simulates a power failure. The cluster replaces the host's tasks on other nodes, as long as most managers
          are running.
        </Confirm>
      </Action>
      <Action
        label="Isolate"
        icon="isolate"
        {...shared}
        denied={others?.length === 0 ? 'The lab has only one host.' : shared.denied}
      >
        <Confirm
          verb="Isolate"
          isDestructive
          command={command(lab, `partition ${name} / ${others?.join(' ')}`)}
          run={control(`hosts/${name}/isolate`)}
        >
          The host keeps running, but it cannot reach the other hosts. This replaces any current partition.
        </Confirm>
      </Action>
    </>
  );
}

/** These notices are part of every page, so they also keep the state of the hosts current. */
export function LabNotices() {
  const lab = useLab(3_000);
  const { outage, leader } = useCluster();
  // Without a quorum, nothing marks the hosts as down, and the map may not load at all.
  const stopped = outage || leader === undefined ? lab?.Hosts.filter(({ Up }) => !Up) : [];
  return (
    <>
      {stopped?.map(({ Name }) => (
        <Notice key={Name} tone="idle">
          The host {Name} is stopped.
          <HostControls name={Name} />
        </Notice>
      ))}
      {lab?.Partition && (
        <Notice tone="warn">
          The lab's network is partitioned: {lab.Partition}
          <Action label="Heal" subject="the network" denied={undefined}>
            <Confirm verb="Heal" command={command(lab, 'heal')} run={control('heal')}>
              All hosts can reach each other again.
            </Confirm>
          </Action>
        </Notice>
      )}
    </>
  );
}
