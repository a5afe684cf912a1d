import { useQuery } from '@tanstack/react-query';
import { type ComponentType, useState } from 'react';
import { useLocation } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { describeSplitRisk } from '../../src/contract/wording/services.ts';
import { Action, Confirm } from '../components/action.tsx';
import { Loading, Notice } from '../components/basics.tsx';
import { Diff } from '../components/diff.tsx';
import { Entries } from '../components/entries.tsx';
import { Checkbox } from '../components/fields.tsx';
import { OperationResult } from '../components/operations.tsx';
import { get, post, request, send, v1 } from '../data/api.ts';
import { changeFlags, count, quote } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { Service, ServiceSpec, ServiceSummary } from '../data/types.ts';

type FormProps = { service: Service; summary: ServiceSummary };

const update = ({ ID, Version }: Service, spec: ServiceSpec, query = '') =>
  post(`/services/${ID}/update?version=${Version.Index}${query}`, spec);

export function ServiceActions({ service }: { service: ServiceSummary }) {
  const { ID, Name, Stack, Mode, Run, RunningTasks } = service;
  const [, navigate] = useLocation();
  const denied = denial.operate(Stack);
  const remove = () => request(`/services/${ID}`, { method: 'DELETE' }).then(() => navigate('/services'));
  return (
    <>
      <Action
        label="Scale"
        subject={Name}
        denied={denied ?? (Mode === 'replicated' ? undefined : 'This is not a replicated service.')}
      >
        <WithSpec summary={service} form={Scale} />
      </Action>
      <Action label="Update" subject={Name} denied={denied}>
        <WithSpec summary={service} form={Update} />
      </Action>
      <Action
        label="Restart"
        subject={Name}
        denied={denied ?? (Run && 'A scheduled job is not restarted. Use Run to start it now.')}
      >
        <WithSpec summary={service} form={Restart} />
      </Action>
      <Action label="Roll back" subject={Name} denied={denied}>
        <WithSpec summary={service} form={RollBack} />
      </Action>
      <Action label="Remove" subject={Name} denied={denied}>
        <Confirm verb="Remove" isDestructive command={commandLine(COMMAND.dockerServiceRm, Name)} run={remove}>
          This stops {count(RunningTasks, 'task')} and deletes the service with its logs. It cannot be undone. Volumes
          are kept.
        </Confirm>
      </Action>
    </>
  );
}

/** Reads the spec once. If someone else changes it while the form is open, the update fails instead of undoing that. */
function WithSpec({ summary, form: Form }: { summary: ServiceSummary; form: ComponentType<FormProps> }) {
  const { data, error } = useQuery({
    queryKey: ['edit', summary.ID],
    queryFn: () => get<Service>(`/services/${summary.ID}`),
    gcTime: 0,
    staleTime: Number.POSITIVE_INFINITY,
  });
  return data ? <Form service={data} summary={summary} /> : <Loading error={error} />;
}

const focus = (input: HTMLInputElement | null) => input?.focus();

function Scale({ service, summary }: FormProps) {
  const { Spec } = service;
  const [text, setText] = useState(String(Spec.Mode?.Replicated?.Replicas ?? 1));
  const Replicas = Number(text);
  const [isAccepted, setAccepted] = useState(false);
  const risk = describeSplitRisk(summary, Replicas);
  return (
    <Confirm
      verb="Scale"
      isDestructive={Replicas === 0 || risk !== undefined}
      isDisabled={risk !== undefined && !isAccepted}
      command={commandLine(COMMAND.dockerServiceScale, `${Spec.Name}=${Replicas}`)}
      run={() => update(service, { ...Spec, Mode: { Replicated: { Replicas } } })}
    >
      <label className="field">
        Replicas
        <input
          ref={focus}
          type="number"
          min={0}
          onFocus={(event) => event.target.select()}
          required
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
      </label>
      {risk && (
        <>
          <Notice tone="warn">{risk}</Notice>
          <Checkbox label="Split the data between nodes" checked={isAccepted} onChange={setAccepted} />
        </>
      )}
    </Confirm>
  );
}

function Update({ service }: FormProps) {
  const { Spec } = service;
  const container = Spec.TaskTemplate?.ContainerSpec;
  const [image, setImage] = useState(container?.Image ?? '');
  const [entries, setEntries] = useState<readonly string[]>(container?.Env ?? []);
  const Env = entries.filter((entry) => entry.trim() !== '');
  const next = { ...Spec, TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec: { ...container, Image: image, Env } } };
  const flags = [
    ...(image === container?.Image ? [] : [`--no-resolve-image --image ${quote(image)}`]),
    ...changeFlags('env', container?.Env ?? [], Env),
  ];
  return (
    <Confirm
      verb="Apply"
      isDisabled={flags.length === 0}
      command={[COMMAND.dockerServiceUpdate, ...flags, Spec.Name].join(' ')}
      run={() => update(service, next)}
    >
      <label className="field">
        Image
        <input
          ref={focus}
          required
          spellCheck={false}
          value={image}
          onChange={(event) => setImage(event.target.value.trim())}
        />
      </label>
      {image !== container?.Image && image.includes('@') && (
        <small>The digest selects the image. To use the tag, remove the digest.</small>
      )}
      <div className="field">
        Environment
        <Entries noun="variable" entries={entries} hidesValues onChange={setEntries} />
      </div>
      <Diff before={Spec} after={next} />
    </Confirm>
  );
}

function Restart({ service }: FormProps) {
  const { ID, Spec } = service;
  return (
    <Confirm
      verb="Restart"
      command={commandLine(COMMAND.restart, Spec.Name)}
      run={() => send(v1('POST /operations/restart', { body: { Services: [ID] } }))}
      result={({ Operation }) =>
        Operation === undefined ? 'The restart has started.' : <OperationResult id={Operation} />
      }
    >
      All tasks are replaced, in the order and at the pace of the service's update settings. They keep their image, even
      if its tag has moved. The services that depend on it with “restart: true” restart afterward.
    </Confirm>
  );
}

function RollBack({ service }: FormProps) {
  const { Spec, PreviousSpec } = service;
  return (
    <Confirm
      verb="Roll back"
      isDisabled={!PreviousSpec}
      command={commandLine(COMMAND.dockerServiceRollback, Spec.Name)}
      run={() => update(service, Spec, '&rollback=previous')}
    >
      {PreviousSpec ? <Diff before={Spec} after={PreviousSpec} /> : 'The service has no previous spec.'}
    </Confirm>
  );
}
