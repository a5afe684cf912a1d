import { useMutation } from '@tanstack/react-query';
import { useEffect, useId, useRef, useState } from 'react';
import { useLocation } from 'wouter';
import { planObstacle, planRisks } from '../../src/contract/wording/stacks.ts';
import { Card, Empty, Failure, Loading, Notice, Page, useParam } from '../components/basics.tsx';
import { Checkbox, Field } from '../components/fields.tsx';
import { Icon } from '../components/icon.tsx';
import { Notices, PlanDetails } from '../components/plan.tsx';
import { useCluster } from '../data/cluster.ts';
import { type Draft, type DraftFile, type Translation, translateDraft } from '../data/compose.ts';
import { bytes } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { applyPlan, fetchPlan, hasWork, stackHref } from '../data/stacks.ts';
import type { Plan } from '../data/types.ts';

const EXAMPLE = 'services:\n  web:\n    image: nginx\n    ports: ["8080:80"]\n';

/** The drafts of this tab by stack name. They can contain secrets, so they are only kept in memory. */
const drafts = new Map<string, Draft>();
let nextFileId = 0;

export default function Deploy() {
  const [name] = useParam('name');
  return (
    <Page title="Deploy" about="Nothing changes until you have seen the plan. A failed deployment is rolled back.">
      {denial.create() ? (
        <Empty title="You may not deploy">{denial.create()}</Empty>
      ) : (
        <DeployForm key={name} initialName={name} />
      )}
    </Page>
  );
}

function DeployForm({ initialName }: { initialName: string }) {
  const [draft, setDraft] = useState<Draft>(drafts.get(initialName) ?? { name: initialName, compose: '', files: [] });
  const [showsValues, setShowsValues] = useState(false);
  const planning = useMutation({
    mutationFn: async () => {
      const translation = await translateDraft(draft);
      return { translation, plan: await fetchPlan(translation.change, showsValues) };
    },
    gcTime: 0,
  });
  // An edit discards the plan, also one that is still on its way, so the button never deploys older text.
  const edit = (change: Partial<Draft>) => {
    const next = { ...draft, ...change };
    drafts.set(initialName, next);
    setDraft(next);
    planning.reset();
  };
  const keepDraft = (stack: string) => {
    drafts.delete(initialName);
    drafts.set(stack, { ...draft, name: stack });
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
          hint="The default is the key “name” of the file."
          value={draft.name}
          required={!/^\W*name\W*:/m.test(draft.compose)}
          suggestions={useCluster().stacks.filter((stack) => !denial.operate(stack))}
          onChange={(name) => edit({ name })}
        />
        <div className="field">
          <label htmlFor={editorId}>Compose file</label>
          <textarea
            id={editorId}
            className="editor"
            rows={20}
            required
            spellCheck={false}
            placeholder={EXAMPLE}
            value={draft.compose}
            onChange={(event) => edit({ compose: event.target.value })}
          />
        </div>
        <Files files={draft.files} onChange={(files) => edit({ files })} />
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
        {planning.data && <Review {...planning.data} onStarted={keepDraft} />}
      </Card>
    </div>
  );
}

function Review({
  translation: { change, notes, warnings },
  plan,
  onStarted,
}: {
  translation: Translation;
  plan: Plan;
  onStarted: (stack: string) => void;
}) {
  const [, navigate] = useLocation();
  const { mutate, error, isPending } = useMutation({
    mutationFn: () => applyPlan(change, plan),
    onSuccess: () => {
      onStarted(plan.Stack);
      navigate(`${stackHref(plan.Stack)}/deployments`);
    },
    gcTime: 0,
  });
  const risks = planRisks(plan);
  return (
    <>
      <PlanDetails plan={plan} />
      <Notices tone="warn" texts={warnings} />
      {notes.length > 0 && (
        <details>
          <summary>How the file was translated</summary>
          <ul className="notes muted">
            {[...new Set(notes)].map((note) => (
              <li key={note}>{note}</li>
            ))}
          </ul>
        </details>
      )}
      <Failure error={error} />
      {hasWork(plan) && (
        <div className="row spread">
          <strong>{risks.length > 0 && `This plan ${risks.join(' and ')}.`}</strong>
          <button
            type="button"
            className={risks.length > 0 ? 'danger' : 'primary'}
            disabled={isPending || planObstacle(plan) !== undefined}
            onClick={() => mutate()}
          >
            {isPending && <Icon name="busy" />}
            {plan.Unchanged ? 'Update the labels' : `Deploy revision ${plan.Revision}`}
          </button>
        </div>
      )}
    </>
  );
}

function Files({ files, onChange }: { files: readonly DraftFile[]; onChange: (files: DraftFile[]) => void }) {
  const newFile = (path: string, content: DraftFile['content']) => ({
    id: nextFileId++,
    path,
    content,
    isPrivate: false,
  });
  const reading = useMutation({
    mutationFn: (chosen: File[]) =>
      Promise.all(chosen.map(async (file) => newFile(file.name, new Uint8Array(await file.arrayBuffer())))),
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
          <button type="button" onClick={() => onChange([...files, newFile('', '')])}>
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
        <textarea
          className="editor"
          aria-label="Content"
          rows={3}
          spellCheck={false}
          value={content}
          onChange={(event) => onChange({ content: event.target.value })}
        />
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
