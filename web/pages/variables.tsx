import { useMutation } from '@tanstack/react-query';
import { type ComponentProps, lazy, useId, useState } from 'react';
import { formatList } from '../../src/base/index.ts';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import type { ListedVariable } from '../../src/contract/index.ts';
import {
  describeCopies,
  describeVariableState,
  describeVariableUpdate,
  GENERATED_PASSWORD_BYTES,
  isPending,
  VARIABLE_SOURCES,
  writtenValues,
} from '../../src/contract/wording/variables.ts';
import { Action, Confirm, Dismiss } from '../components/action.tsx';
import { Ago, Badge, Boundary, Card, Failure, Loading, Notice, Table } from '../components/basics.tsx';
import { Checkbox, Field } from '../components/fields.tsx';
import { Notices } from '../components/plan.tsx';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { quote, sentence } from '../data/format.ts';
import { MASK } from '../data/masking.ts';
import { denial } from '../data/session.ts';
import type { RequestOf } from '../data/types.ts';

// The Compose loader is as large as all other pages together.
const ApplyVariables = lazy(() => import('./apply-variables.tsx'));

const REFRESH_MS = 5_000;
const tones = { changed: 'warn', removed: 'warn', deployed: 'good', unused: 'idle' } as const;

const toneOf = ({ State = 'unused', OverriddenIn }: ListedVariable) => (OverriddenIn ? 'warn' : tones[State]);

type VariableProps = { stack: string; name: string };

const listRequest = (name: string) => v1('GET /stacks/{name}/variables', { name, query: { kept: true } });

/** The variables that the cluster keeps for the Compose files of a stack: those of `ruche env`, and those of the deployed `.env`. */
export function Variables({ stack }: { stack: string }) {
  const { data, error } = useApi(listRequest(stack), { everyMs: REFRESH_MS });
  if (data === undefined) return <Loading error={error} />;
  const shared = { denied: denial.operate(stack), outlivesButton: true };
  const pending = data.filter(isPending).map(({ Name }) => Name);
  const rolledBack = data.filter(({ WasRolledBack }) => WasRolledBack).map(({ Name }) => Name);
  const overridden = data.filter((each) => each.OverriddenIn && !isPending(each)).map(({ Name }) => Name);
  const storedNames = data.filter(({ State }) => State !== undefined && State !== 'removed').map(({ Name }) => Name);
  const copies = describeCopies(data);
  return (
    <Card
      title="Variables"
      aside={
        <Action label="Add a variable" subject="" kind="primary" {...shared}>
          <Add stack={stack} storedNames={storedNames} />
        </Action>
      }
    >
      <p className="muted">
        Changes apply at a deployment, and not at a restart. A service gets a variable only if the Compose file refers
        to it.
      </p>
      <Failure error={error} />
      {pending.length > 0 && (
        <Notice tone="warn">
          The changes of {formatList(pending)} are not deployed.
          {rolledBack.length > 0 &&
            ` Those of ${formatList(rolledBack)} were rolled back, so edit or remove them first unless you want them again.`}
          <Action
            label={rolledBack.length > 0 ? 'Apply despite the rollback' : 'Apply the changes'}
            subject={`to ${stack}`}
            kind={rolledBack.length > 0 ? undefined : 'primary'}
            {...shared}
          >
            <Boundary>
              <ApplyVariables stack={stack} names={pending} />
            </Boundary>
          </Action>
        </Notice>
      )}
      {overridden.length > 0 && (
        <Notice tone="warn">
          An update of a service has replaced the values of {formatList(overridden)}.
          <Action label="Restore the values" subject={`in ${stack}`} {...shared}>
            <Boundary>
              <ApplyVariables stack={stack} names={overridden} />
            </Boundary>
          </Action>
        </Notice>
      )}
      {copies !== undefined && <Notice tone="warn">{copies}</Notice>}
      <Table
        rows={data.map((variable) => ({ ...variable, ID: variable.Name }))}
        empty="The stack has no stored variables and no deployed .env."
        columns={{
          Name: ({ Name }) => <span className="name">{Name}</span>,
          // The key hides a value again when it changes.
          Value: ({ Name, State, UpdatedAt }) =>
            State === 'removed' ? '–' : <Value key={UpdatedAt} stack={stack} name={Name} />,
          Source: (variable) => describeSources(variable.Sources),
          Status: (variable) => {
            const state = describeVariableState(variable);
            return state ? <Badge tone={toneOf(variable)} label={sentence(state)} /> : '–';
          },
          Changed: ({ UpdatedAt }) => (UpdatedAt ? <Ago time={UpdatedAt} /> : '–'),
          Actions: ({ Name, State }) =>
            State !== 'removed' && (
              <span className="links">
                <Action label="Edit" subject={Name} kind="quiet" {...shared}>
                  <Edit stack={stack} name={Name} />
                </Action>
                <Action label="Remove" subject={Name} kind="quiet" {...shared}>
                  <Remove stack={stack} name={Name} />
                </Action>
              </span>
            ),
        }}
      />
    </Card>
  );
}

function describeSources(sources: ListedVariable['Sources']): string {
  const [source = '–', ...overridden] = sources.map((each) => VARIABLE_SOURCES[each]);
  return overridden.length === 0 ? source : `${source}, overrides ${formatList(overridden)}`;
}

/** Reads a value on request. No cache keeps it. */
function useValueRequest({ stack, name }: VariableProps) {
  return useMutation({
    mutationFn: async () => {
      const deployed = await send(v1('GET /stacks/{name}/checkout', { name: stack }));
      const value = writtenValues(deployed).get(name);
      if (value === undefined) throw new Error(`the variable ${name} has been removed`);
      return value;
    },
    gcTime: 0,
  });
}

function Value({ stack, name }: VariableProps) {
  const { data, error, isSuccess, mutate, reset } = useValueRequest({ stack, name });
  const verb = isSuccess ? 'Hide' : 'Show';
  return (
    <div className="names">
      {data === '' ? <span className="muted">Empty</span> : <code className="value">{data ?? MASK}</code>}
      {!denial.operate(stack) && (
        <button
          type="button"
          className="quiet"
          aria-label={`${verb} ${name}`}
          onClick={() => (isSuccess ? reset() : mutate())}
        >
          {verb}
        </button>
      )}
      <Failure error={error} />
    </div>
  );
}

interface UpdateProps extends Omit<ComponentProps<typeof Confirm>, 'run' | 'result'> {
  stack: string;
  body: RequestOf<'POST /stacks/{name}/variables'>;
}

function ConfirmUpdate({ stack, body, command, ...form }: UpdateProps) {
  return (
    <Confirm
      {...form}
      command={`${command} --stack ${quote(stack)}`}
      run={() => send(v1('POST /stacks/{name}/variables', { name: stack, body })).finally(refresh(listRequest(stack)))}
      result={(result) => (
        <>
          <Notices
            tone={result.Changed.length > 0 ? 'good' : 'warn'}
            texts={describeVariableUpdate(stack, body, result)}
          />
          <Notices tone="warn" texts={result.Warnings.map(sentence)} />
          <Dismiss />
        </>
      )}
    />
  );
}

/** A value can have line breaks, as a key in PEM format does. */
function ValueField({ label, value, onChange }: { label: string; value: string; onChange: (value: string) => void }) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <textarea
        id={id}
        rows={2}
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        value={value}
        onChange={(event) => onChange(event.target.value)}
      />
      {value !== value.trim() && <small>The value starts or ends with a space or a line break, which is kept.</small>}
    </div>
  );
}

function generatePassword(): string {
  const random = crypto.getRandomValues(new Uint8Array(GENERATED_PASSWORD_BYTES));
  return Array.from(random, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

function Add({ stack, storedNames }: { stack: string; storedNames: readonly string[] }) {
  const [name, setName] = useState('');
  const [value, setValue] = useState('');
  const [password, setPassword] = useState<string>();
  // A value that the user has typed may replace a default of the running release, but no stored value.
  const KeepExisting = password !== undefined || storedNames.includes(name);
  return (
    <ConfirmUpdate
      verb="Add"
      stack={stack}
      body={{ Variables: [{ Name: name, Value: password ?? value }], KeepExisting }}
      command={`${COMMAND.envSet} ${quote(name || 'NAME')}${password ? ' --generate' : ''}`}
    >
      <Field label="Name" required value={name} onChange={(text) => setName(text.trim())} />
      {password === undefined && <ValueField label="Value" value={value} onChange={setValue} />}
      <Checkbox
        label="Generate a random password"
        checked={password !== undefined}
        onChange={(checked) => setPassword(checked ? generatePassword() : undefined)}
      />
    </ConfirmUpdate>
  );
}

function Edit({ stack, name }: VariableProps) {
  // An untouched field must not replace the value with an empty one.
  const [value, setValue] = useState<string>();
  const current = useValueRequest({ stack, name });
  return (
    <ConfirmUpdate
      verb={value === '' ? 'Save an empty value' : 'Save'}
      stack={stack}
      body={{ Variables: [{ Name: name, Value: value ?? '' }] }}
      isDisabled={value === undefined}
      command={commandLine(COMMAND.envSet, name)}
    >
      <ValueField label="New value" value={value ?? ''} onChange={setValue} />
      <div className="row">
        <button type="button" onClick={() => current.mutate(undefined, { onSuccess: (text) => setValue(text) })}>
          Start from the current value
        </button>
        <Failure error={current.error} />
      </div>
    </ConfirmUpdate>
  );
}

function Remove({ stack, name }: VariableProps) {
  return (
    <ConfirmUpdate
      verb="Remove"
      isDestructive
      stack={stack}
      body={{ Variables: [{ Name: name, Value: null }] }}
      command={commandLine(COMMAND.envRm, name)}
    >
      This deletes the value from the cluster. The services keep theirs until the next deployment.
    </ConfirmUpdate>
  );
}
