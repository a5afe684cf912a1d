import { useState } from 'react';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Action, Confirm } from '../components/action.tsx';
import { Ago, Badge, Card, Loading, Notice, Page, Table } from '../components/basics.tsx';
import { Field, Select } from '../components/fields.tsx';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { count, dateTime, quote } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { DestinationInfo } from '../data/types.ts';

const DESTINATIONS = v1('GET /destinations');

const formats = { slack: 'Slack', discord: 'Discord', ntfy: 'ntfy', json: 'JSON', heartbeat: 'Heartbeat' };
const states = {
  unused: { tone: 'idle', label: 'Nothing sent yet' },
  ok: { tone: 'good', label: 'Working' },
  failing: { tone: 'bad', label: 'Failing' },
} as const;

export function Notifications() {
  const { data, error } = useApi(DESTINATIONS, { everyMs: 5_000 });
  return (
    <Page
      title="Notifications"
      about="The leader sends a message when a problem starts, when it ends, and when a deployment fails."
      actions={
        <Action label="Add a destination" subject="" denied={denial.admin()}>
          <AddDestination />
        </Action>
      }
    >
      {data === undefined ? <Loading error={error} /> : <Destinations destinations={data} />}
    </Page>
  );
}

function Destinations({ destinations }: { destinations: DestinationInfo[] }) {
  return (
    <>
      {destinations.map(
        ({ Name, Failure }) =>
          Failure && (
            <Notice key={Name} tone="warn">
              {Name} has been failing since {dateTime(Failure.Since)}, because {Failure.Reason}. The leader keeps
              trying.
            </Notice>
          ),
      )}
      <Card title={count(destinations.length, 'destination')}>
        <Table
          rows={destinations.map((destination) => ({ ...destination, ID: destination.Name }))}
          empty="Add a webhook to be notified of problems, and a heartbeat so that a monitor notices if the whole cluster is down."
          columns={{
            Name: ({ Name }) => <strong>{Name}</strong>,
            State: ({ State }) => <Badge {...states[State]} />,
            Format: ({ Format }) => formats[Format],
            URL: ({ MaskedURL }) => <code>{MaskedURL}</code>,
            Sends: ({ Stacks, IntervalSeconds }) =>
              IntervalSeconds === undefined ? Stacks.join(', ') || 'Everything' : `Every ${IntervalSeconds} s`,
            'Last message': ({ DeliveredAt }) => DeliveredAt && <Ago time={DeliveredAt} />,
            Actions: ({ Name }) => <Actions name={Name} />,
          }}
        />
      </Card>
    </>
  );
}

function Actions({ name }: { name: string }) {
  return (
    <span className="row unbroken">
      <Action label="Test" subject={name} kind="quiet" denied={denial.admin()}>
        <Confirm
          verb="Send"
          command={commandLine(COMMAND.notifyTest, name)}
          run={() => send(v1('POST /destinations/{id}/test', { id: name })).finally(refresh(DESTINATIONS))}
          result={({ Node }) => (
            <Notice tone="good">
              {name} accepted a test from {Node}.
            </Notice>
          )}
        >
          This manager sends a test to {name} and waits for the response.
        </Confirm>
      </Action>
      <Action label="Remove" subject={name} kind="quiet" denied={denial.admin()}>
        <Confirm
          verb="Remove"
          isDestructive
          command={commandLine(COMMAND.notifyRm, name)}
          run={() => send(v1('DELETE /destinations/{id}', { id: name })).then(refresh(DESTINATIONS))}
        >
          {name} gets no further requests, and its unsent messages are discarded.
        </Confirm>
      </Action>
    </span>
  );
}

function AddDestination() {
  const [Name, setName] = useState('');
  const [URL, setUrl] = useState('');
  const [Format, setFormat] = useState<keyof typeof formats>('slack');
  const [stacks, setStacks] = useState('');
  const [clusterName, setClusterName] = useState('');
  const hasContent = Format !== 'heartbeat';
  const Stacks = hasContent ? stacks.split(/[\s,]+/).filter((stack) => stack !== '') : [];
  const ClusterName = hasContent && clusterName !== '' ? clusterName : undefined;
  const flags = [
    `--format ${Format}`,
    ...Stacks.map((stack) => `--stack ${quote(stack)}`),
    ...(ClusterName === undefined ? [] : [`--cluster-name ${quote(ClusterName)}`]),
  ];
  return (
    <Confirm
      verb="Add"
      command={`${COMMAND.notifyCreate} ${quote(Name || 'NAME')} ${flags.join(' ')}`}
      run={() =>
        send(v1('POST /destinations', { body: { Name, URL: URL.trim(), Format, Stacks, ClusterName } })).then(
          refresh(DESTINATIONS),
        )
      }
    >
      <div className="fields">
        <Field label="Name" required value={Name} onChange={setName} />
        <Select label="Format" value={Format} options={formats} onChange={(key) => setFormat(key as typeof Format)} />
      </div>
      <Field label="URL" type="url" required hint="It cannot be shown again." value={URL} onChange={setUrl} />
      {hasContent && (
        <div className="fields">
          <Field label="Limit to stacks" placeholder="All stacks and nodes" value={stacks} onChange={setStacks} />
          <Field label="Cluster name in messages" placeholder="Its ID" value={clusterName} onChange={setClusterName} />
        </div>
      )}
    </Confirm>
  );
}
