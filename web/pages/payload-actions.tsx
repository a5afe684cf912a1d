import { useState } from 'react';
import { useLocation } from 'wouter';
import { Confirm } from '../components/action.tsx';
import { Notice } from '../components/basics.tsx';
import { Field, labelFlags, useNaming } from '../components/fields.tsx';
import { UsedBy } from '../components/objects.tsx';
import { post } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { quote } from '../data/format.ts';
import {
  decode,
  encode,
  nextName,
  type PayloadKind,
  referencesTo,
  replaceCommand,
  replaceInServices,
} from '../data/payloads.ts';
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
  return {
    fields,
    create: async (spec: Config['Spec']) =>
      (await post<{ ID: string }>(`/${kind}s/create`, { ...spec, Data: await encode(kind, file ?? text) })).ID,
    command: ({ Name, Labels, Templating }: Config['Spec']) =>
      [
        `docker ${kind} create`,
        ...labelFlags(Labels),
        ...(Templating?.Name ? [`--template-driver ${quote(Templating.Name)}`] : []),
        quote(Name || 'NAME'),
        quote(file?.name ?? 'FILE'),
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

/** Creates the successor of a secret or config, unless it exists, and moves the services to it. */
export function RotatePayload({
  kind,
  old,
  spec: { Labels = {}, Templating, Data = '' },
  users,
}: {
  kind: PayloadKind;
  old: NamedSummary;
  spec: Config['Spec'];
  users: readonly Service[];
}) {
  const [, navigate] = useLocation();
  // The list is fixed while the form is open. Otherwise, someone else's new object could replace the typed content.
  const [known, setKnown] = useState<readonly { ID: string; Name: string }[]>(useCluster().named[kind]);
  const [Name, setName] = useState(() =>
    nextName(
      old.Name,
      known.map((each) => each.Name),
    ),
  );
  const content = useContent(kind, decode(Data));
  const existing = known.find((each) => each.Name === Name);
  const spec = { Name, Labels, ...(Templating && { Templating }) };
  const run = async () => {
    const successor = existing ?? { ID: await content.create(spec), Name };
    await replaceInServices(kind, old, successor).catch((error: unknown) => {
      setKnown([...known, successor]);
      throw error;
    });
    navigate(`/${kind}s`);
  };
  const commands = [
    ...(existing ? [] : [content.command(spec)]),
    ...users.map((service) => replaceCommand(kind, old, Name, service)),
  ];
  return (
    <Confirm verb="Rotate" isDisabled={Name === old.Name} command={commands.join('\n')} run={run}>
      <Field
        label="New name"
        required
        value={Name}
        onChange={setName}
        hint={`A ${kind} cannot change, so this creates another. The old one is kept for rollbacks.`}
      />
      {existing ? (
        <Notice tone="warn">{Name} already exists, so the services get its current content.</Notice>
      ) : (
        content.fields
      )}
      {users.length > 0 && (
        <div className="field">
          {users.some(({ Spec }) => referencesTo(old.ID, Spec).length > 0)
            ? 'These services get a rolling update, and the file keeps its path:'
            : 'The routes of these services get the new certificate:'}
          <UsedBy services={users} />
          <small>
            If they come from a stack file, change the name there too. Otherwise, the next deployment undoes this.
          </small>
        </div>
      )}
    </Confirm>
  );
}
