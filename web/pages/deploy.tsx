import { useMutation, useQuery } from '@tanstack/react-query';
import { useEffect, useId, useRef, useState } from 'react';
import { Card, Empty, Failure, Loading, Notice, Page, useParam } from '../components/basics.tsx';
import { CodeEditor } from '../components/code-editor.tsx';
import { Checkbox, Field } from '../components/fields.tsx';
import { Icon } from '../components/icon.tsx';
import { Review } from '../components/proposal.tsx';
import { useCluster } from '../data/cluster.ts';
import {
  type Draft,
  type DraftFile,
  type DraftOptions,
  draftFile,
  draftOf,
  planDraft,
  readDeployed,
} from '../data/compose.ts';
import { bytes } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { Plan } from '../data/types.ts';

const EXAMPLE = 'services:\n  web:\n    image: nginx\n    ports: ["8080:80"]\n';

/** The drafts of this tab that have not been deployed, by stack name. They can contain secrets, so they are only kept in memory. */
const drafts = new Map<string, Draft>();
/** The last draft that this tab has deployed to each stack. */
const submitted = new Map<string, { readonly draft: Draft; readonly revision: number }>();

/** A submitted draft is used only if its revision has failed, and is still the latest one. */
async function initialDraft(name: string): Promise<Draft> {
  const unfinished = drafts.get(name);
  if (unfinished !== undefined || name === '') return unfinished ?? draftOf(name);
  const deployed = await readDeployed(name);
  const last = submitted.get(name);
  return last !== undefined && last.revision > deployed.Revision ? last.draft : draftOf(name, deployed);
}

export default function Deploy() {
  const [name] = useParam('name');
  return (
    <Page title="Deploy" about="Nothing changes until you have seen the plan. A failed deployment is rolled back.">
      {denial.create() ? (
        <Empty title="You may not deploy">{denial.create()}</Empty>
      ) : (
        <LoadedForm key={name} name={name} />
      )}
    </Page>
  );
}

/** Starts with the files of the stack's running revision, unless the user has a draft. */
function LoadedForm({ name }: { name: string }) {
  const { data, error } = useQuery({
    queryKey: ['draft', name],
    queryFn: () => initialDraft(name),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
  return data ? <DeployForm initialName={name} initial={data} /> : <Loading error={error} />;
}

function DeployForm({ initialName, initial }: { initialName: string; initial: Draft }) {
  const [draft, setDraft] = useState(initial);
  const [showsValues, setShowsValues] = useState(false);
  const planning = useMutation({ mutationFn: () => planDraft(draft, showsValues), gcTime: 0 });
  // An edit discards the plan, also one that is still on its way, so the button never deploys older text.
  const edit = (change: Partial<Draft>) => {
    const next = { ...draft, ...change };
    drafts.set(initialName, next);
    setDraft(next);
    planning.reset();
  };
  // A failed release must not lose the text. After a successful one, the page has the revision's files anyway.
  const keepDraft = ({ Stack, Revision }: Plan) => {
    drafts.delete(initialName);
    submitted.set(Stack, { draft: { ...draft, name: Stack }, revision: Revision });
  };
  const editorId = useId();
  const columns = useRef<HTMLDivElement>(null);
  const hasResult = planning.isSuccess || planning.isError;
  // In a narrow window, the plan is below the form, where it would appear unnoticed.
  useEffect(() => {
    if (hasResult) columns.current?.lastElementChild?.scrollIntoView({ block: 'nearest' });
  }, [hasResult]);
  return (
    <div className="columns top" ref={columns}>
      <form
        className="card"
        onSubmit={(event) => {
          event.preventDefault();
          planning.mutate();
        }}
      >
        <Field
          label="Stack name"
          hint="As with --name. The default is the key “name” of the file."
          value={draft.name}
          required={!/^\W*name\W*:/m.test(draft.compose)}
          suggestions={useCluster().stacks.filter((stack) => !denial.operate(stack))}
          onChange={(name) => edit({ name })}
        />
        <div className="field">
          <label htmlFor={editorId}>Compose file</label>
          <CodeEditor
            id={editorId}
            rows={20}
            required
            placeholder={EXAMPLE}
            value={draft.compose}
            onChange={(compose) => edit({ compose })}
          />
          {draft.storedFiles && (
            <small>
              This is {draft.storedFiles[0]} of the running revision. Its images, secrets and other files stay, unless
              you add new ones.
            </small>
          )}
        </div>
        <Files files={draft.files} onChange={(files) => edit({ files })} />
        <Options options={draft.options} onChange={(change) => edit({ options: { ...draft.options, ...change } })} />
        <div className="row spread">
          <Checkbox
            label="Show the values of variables in the plan"
            checked={showsValues}
            onChange={(checked) => {
              setShowsValues(checked);
              planning.reset();
            }}
          />
          <button type="submit" className={planning.data ? undefined : 'primary'} disabled={planning.isPending}>
            Show the plan
          </button>
        </div>
      </form>
      <Card title={planning.data ? `Plan for ${planning.data.plan.Stack}` : 'Plan'}>
        {planning.isIdle && <p className="empty">The plan shows what would be created, changed and removed.</p>}
        {planning.isPending && <Loading />}
        {planning.error && (
          <Notice tone="bad">
            <pre>{planning.error.message}</pre>
          </Notice>
        )}
        {planning.data && <Review proposal={planning.data} onStarted={() => keepDraft(planning.data.plan)} />}
      </Card>
    </div>
  );
}

/** Each label has the name of its option, because the messages about a deployment use those. */
function Options({ options, onChange }: { options: DraftOptions; onChange: (change: Partial<DraftOptions>) => void }) {
  return (
    <details>
      <summary>Options</summary>
      <div className="stack">
        <div className="fields">
          <Field
            label="Profiles (--profile)"
            value={options.profiles}
            onChange={(profiles) => onChange({ profiles })}
          />
          <Field label="Trusted users (--trust)" value={options.trust} onChange={(trust) => onChange({ trust })} />
        </div>
        <Checkbox
          label="Create volumes even if a node does not respond (--allow-empty-volumes)"
          checked={options.allowsEmptyVolumes}
          onChange={(allowsEmptyVolumes) => onChange({ allowsEmptyVolumes })}
        />
        <Checkbox
          label="Take no snapshots first (--no-snapshot)"
          checked={options.skipsSnapshots}
          onChange={(skipsSnapshots) => onChange({ skipsSnapshots })}
        />
      </div>
    </details>
  );
}

function Files({ files, onChange }: { files: readonly DraftFile[]; onChange: (files: DraftFile[]) => void }) {
  const reading = useMutation({
    mutationFn: (chosen: File[]) =>
      Promise.all(chosen.map(async (file) => draftFile(file.name, new Uint8Array(await file.arrayBuffer())))),
    onSuccess: (added) => onChange([...files, ...added]),
    gcTime: 0,
  });
  return (
    <>
      {files.map((file) => (
        <FileFields
          key={file.id}
          file={file}
          onChange={(change) => onChange(files.map((each) => (each === file ? { ...file, ...change } : each)))}
          onRemove={() => onChange(files.filter((each) => each !== file))}
        />
      ))}
      <div className="field">
        <div className="row">
          <button type="button" onClick={() => onChange([...files, draftFile('', '')])}>
            Add a file
          </button>
          <input
            type="file"
            multiple
            aria-label="Add files from this computer"
            onChange={({ target }) => {
              reading.mutate([...(target.files ?? [])]);
              target.value = '';
            }}
          />
        </div>
        <small>Add the secrets and configs that the Compose file refers to, and variables as the file .env.</small>
      </div>
      <Failure error={reading.error} />
    </>
  );
}

function FileFields({
  file: { path, content, isPrivate },
  onChange,
  onRemove,
}: {
  file: DraftFile;
  onChange: (change: Partial<DraftFile>) => void;
  onRemove: () => void;
}) {
  return (
    <fieldset className="field" aria-label={`File ${path}`}>
      <Field label="Path" required value={path} onChange={(value) => onChange({ path: value })} />
      {typeof content === 'string' ? (
        <CodeEditor aria-label="Content" rows={3} value={content} onChange={(text) => onChange({ content: text })} />
      ) : (
        <small>{bytes(content.length)} from this computer</small>
      )}
      <Checkbox
        label="Private: a bind mount of this file becomes a secret"
        checked={isPrivate}
        onChange={(checked) => onChange({ isPrivate: checked })}
      />
      <button type="button" className="quiet close" aria-label={`Remove the file ${path}`} onClick={onRemove}>
        <Icon name="bad" />
      </button>
    </fieldset>
  );
}
