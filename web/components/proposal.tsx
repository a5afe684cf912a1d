import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { useLocation } from 'wouter';
import type { CloneInfo } from '../../src/contract/index.ts';
import { withAccepted } from '../../src/contract/stack-change.ts';
import { openOmissions, planObstacle, planRisks } from '../../src/contract/wording/stacks.ts';
import { send, v1 } from '../data/api.ts';
import type { Proposal } from '../data/compose.ts';
import { applyPlan, hasWork, stackHref } from '../data/stacks.ts';
import { useOnce } from './action.tsx';
import { Failure } from './basics.tsx';
import { CancelClone, CloneProgress, useClone } from './clones.tsx';
import { Icon } from './icon.tsx';
import { Omissions } from './omissions.tsx';
import { Notices, PlanDetails } from './plan.tsx';

/** The result has no clone if there is nothing to rehearse. */
async function rehearse({ change, plan }: Proposal, Rehearse: 'always' | 'risky'): Promise<{ Clone?: CloneInfo }> {
  if (change.action !== 'deploy') return {};
  const { name, body } = change;
  return await send(
    v1('POST /stacks/{name}/rehearse', { name, query: { plan: plan.Fingerprint }, body: { ...body, Rehearse } }),
  );
}

/** Shows the plan of a deployment, and the button that starts exactly that plan and then follows it. */
export function Review({ proposal, onStarted }: { proposal: Proposal; onStarted?: (() => void) | undefined }) {
  const { change, plan, notes, warnings } = proposal;
  const [, navigate] = useLocation();
  const [started, setStarted] = useState<CloneInfo>();
  const clone = useClone(started);
  const [accepted, setAccepted] = useState<string[]>([]);
  const rehearsal = useMutation({
    mutationFn: () => rehearse(proposal, 'always'),
    onSuccess: ({ Clone }) => setStarted(Clone),
    gcTime: 0,
  });
  const deployment = useMutation({
    mutationFn: async () => {
      // If the file requires a rehearsal, a click starts one until it has passed, or has turned out to be impossible.
      const isRehearsed = clone?.State === 'passed' || clone?.State === 'inconclusive';
      const needsRehearsal = !isRehearsed && change.action === 'deploy' && change.body.Rehearse !== undefined;
      const { Clone } = needsRehearsal ? await rehearse(proposal, 'risky') : {};
      if (Clone !== undefined) return setStarted(Clone);
      await applyPlan(withAccepted(change, accepted), plan);
      onStarted?.();
      navigate(`${stackHref(plan.Stack)}/deployments`);
    },
    gcTime: 0,
  });
  const [startRehearsal, start] = [useOnce(rehearsal.mutate), useOnce(deployment.mutate)];
  const isPending = rehearsal.isPending || deployment.isPending || (clone !== undefined && clone.EndedAt === undefined);
  const isDisabled = isPending || planObstacle(plan) !== undefined;
  const hasOpenOmissions = openOmissions(plan).some(({ Accept }) => !accepted.includes(Accept));
  const hasNotPassed = clone?.EndedAt !== undefined && clone.State !== 'passed';
  const risks = [...planRisks(plan), ...(hasNotPassed ? ['has not passed its rehearsal'] : [])];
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
      <Omissions omissions={openOmissions(plan)} accepted={accepted} onChange={setAccepted} />
      {clone && <CloneProgress clone={clone} />}
      {rehearsal.isSuccess && !clone && <p>The release starts no task, so there is nothing to rehearse.</p>}
      <Failure error={deployment.error ?? rehearsal.error} />
      {hasWork(plan) && (
        <div className="row spread">
          <strong>{risks.length > 0 && `This plan ${risks.join(' and ')}.`}</strong>
          <span className="row">
            {clone && <CancelClone clone={clone} />}
            {!plan.Unchanged && plan.Revision > 1 && (
              <button type="button" disabled={isDisabled} onClick={startRehearsal}>
                Rehearse
              </button>
            )}
            <button
              type="button"
              className={risks.length > 0 ? 'danger' : 'primary'}
              disabled={isDisabled || hasOpenOmissions}
              onClick={start}
            >
              {isPending && <Icon name="busy" />}
              {plan.Unchanged ? 'Update the labels' : `Deploy revision ${plan.Revision}`}
            </button>
          </span>
        </div>
      )}
    </>
  );
}
