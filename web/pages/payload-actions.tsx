import { useState } from 'react';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Confirm } from '../components/action.tsx';
import { labelFlags, useNaming } from '../components/fields.tsx';
import { UsedBy } from '../components/objects.tsx';
import { OperationResult } from '../components/operations.tsx';
import { Notices } from '../components/plan.tsx';
import { post, send, v1 } from '../data/api.ts';
import { quote } from '../data/format.ts';
import { decode, encode, type PayloadKind, referencesTo, withLineEndsOf } from '../data/payloads.ts';
import type { Config, NamedSummary, Service } from '../data/types.ts';

function useContent(kind: PayloadKind, initial = '') {
  const [text, setText] = useState(initial);
  const [file, setFile] = useState<File>();
  const fields = (
    <div className="field">
      {file === undefined && (
        <label className="field">
          Content
          <textarea
            required
            rows={kind === 'secret' ? 3 : 9}
            autoComplete="off"
            autoCapitalize="none"
            autoCorrect="off"
            spellCheck={false}
            value={text}
            onChange={(event) => setText(event.target.value)}
          />
        </label>
      )}
      <div className="row spread">
        <input type="file" aria-label="Upload a file instead" onChange={(event) => setFile(event.target.files?.[0])} />
        {kind === 'secret' && <small>You cannot read it again after you save it.</small>}
      </div>
    </div>
  );
  const data = () => encode(kind, file ?? withLineEndsOf(initial, text));
  const fileName = quote(file?.name ?? 'FILE');
  return {
    fields,
    data,
    fileName,
    create: async (spec: Config['Spec']) =>
      (await post<{ ID: string }>(`/${kind}s/create`, { ...spec, Data: await data() })).ID,
    command: ({ Name, Labels, Templating }: Config['Spec']) =>
      [
        kind === 'secret' ? COMMAND.dockerSecretCreate : COMMAND.dockerConfigCreate,
        ...labelFlags(Labels),
        ...(Templating?.Name ? [`--template-driver ${quote(Templating.Name)}`] : []),
        quote(Name || 'NAME'),
        fileName,
      ].join(' '),
  };
}

export function CreatePayload({ kind }: { kind: PayloadKind }) {
  const { fields, ...spec } = useNaming();
  const content = useContent(kind);
  return (
    <Confirm verb="Create" command={content.command(spec)} run={() => content.create(spec)}>
      {fields}
      {content.fields}
    </Confirm>
  );
}

/** Has the cluster create the next version of a secret or config, and move the services to it. */
export function RotatePayload({
  kind,
  old,
  spec,
  users,
}: {
  kind: PayloadKind;
  old: NamedSummary;
  spec: Config['Spec'];
  users: readonly Service[];
}) {
  const content = useContent(kind, decode(spec.Data ?? ''));
  const run = async () => {
    const body = { Data: await content.data() };
    return await send(v1(`POST /${kind}s/{id}/rotate`, { id: old.ID, body }));
  };
  return (
    <Confirm
      verb="Rotate"
      command={`${commandLine(COMMAND[`${kind}Rotate`], old.Name)} ${content.fileName}`}
      run={run}
      result={({ Operation, Warnings }) => (
        <>
          <Notices tone="warn" texts={Warnings} />
          <OperationResult id={Operation} />
        </>
      )}
    >
      {content.fields}
      <small>This creates a new version. A stack keeps it until the file of the {kind} is edited.</small>
      {users.length > 0 && (
        <div className="field">
          {users.some(({ Spec }) => referencesTo(old.ID, Spec).length > 0)
            ? 'These services get a rolling update, and the file keeps its path:'
            : 'The routes of these services get the new certificate:'}
          <UsedBy services={users} />
        </div>
      )}
    </Confirm>
  );
}
