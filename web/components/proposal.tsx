import { useMutation } from '@tanstack/react-query';
import { useLocation } from 'wouter';
import { planObstacle, planRisks } from '../../src/contract/wording/stacks.ts';
import type { Proposal } from '../data/compose.ts';
import { applyPlan, hasWork, stackHref } from '../data/stacks.ts';
import { useOnce } from './action.tsx';
import { Failure } from './basics.tsx';
import { Icon } from './icon.tsx';
import { Notices, PlanDetails } from './plan.tsx';

/** Shows the plan of a deployment, and the button that starts exactly that plan and then follows it. */
export function Review({ proposal, onStarted }: { proposal: Proposal; onStarted?: (() => void) | undefined }) {
  const { change, plan, notes, warnings } = proposal;
  const [, navigate] = useLocation();
  const { mutate, error, isPending } = useMutation({
    mutationFn: () => applyPlan(change, plan),
    onSuccess: () => {
      onStarted?.();
      navigate(`${stackHref(plan.Stack)}/deployments`);
    },
    gcTime: 0,
  });
  const start = useOnce(mutate);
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
            onClick={start}
          >
            {isPending && <Icon name="busy" />}
            {plan.Unchanged ? 'Update the labels' : `Deploy revision ${plan.Revision}`}
          </button>
        </div>
      )}
    </>
  );
}
