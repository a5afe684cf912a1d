import { useQuery } from '@tanstack/react-query';
import { type ReactNode, useId } from 'react';
import { Confirm } from './action.tsx';
import { Failure, Loading, Notice } from './basics.tsx';
import { Notices } from './plan.tsx';

interface PlanText {
  readonly steps: readonly string[];
  readonly warnings: readonly string[];
  /** What the action discards. If there is anything, the user must type a name. */
  readonly losses?: readonly string[];
}

export function PlanSteps({ steps, warnings, losses = [] }: PlanText) {
  return (
    <>
      <ol className="steps" aria-label="Plan">
        {steps.map((step) => (
          <li key={step}>{step}</li>
        ))}
      </ol>
      {losses.length > 0 && (
        <Notice tone="bad">
          <div>
            {losses.map((loss) => (
              <p key={loss}>{loss}</p>
            ))}
          </div>
        </Notice>
      )}
      <Notices tone="warn" texts={warnings.map((warning) => `Warning: ${warning}.`)} />
    </>
  );
}

interface PlannedActionProps<Plan, Result> {
  verb: string;
  /** The equivalent CLI command. It has all options, so the plan is read again whenever it changes. */
  command: string;
  /** What the user types to accept a loss. */
  name: string;
  fetchPlan: () => Promise<Plan>;
  describe: (plan: Plan) => PlanText;
  run: (plan: Plan) => Promise<Result>;
  result: (result: Result) => ReactNode;
  /** The fields for the options. */
  children?: ReactNode;
  /** Fields that appear only while the cluster refuses the plan. */
  overrides?: ReactNode;
}

/** The text of a warning is left out, because it can contain a countdown. */
const essenceOf = ({ steps, losses, warnings }: PlanText) => JSON.stringify([steps, losses, warnings.length]);

/** The form of an action that has a dry run. A dialog can stay open for long, so it checks the plan again before it starts. */
export function PlannedAction<Plan, Result>({
  name,
  fetchPlan,
  describe,
  run,
  children,
  overrides,
  ...form
}: PlannedActionProps<Plan, Result>) {
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ['plan', useId(), form.command],
    queryFn: fetchPlan,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
  const shown = data === undefined || error ? undefined : describe(data);
  const start = async () => {
    const latest = await refetch();
    if (!latest.isSuccess || shown === undefined)
      throw new Error('nothing was changed, because the plan could not be checked');
    if (essenceOf(describe(latest.data)) !== essenceOf(shown))
      throw new Error('nothing was changed, because the plan is now different; read it, and confirm again');
    return run(latest.data);
  };
  return (
    <Confirm
      {...form}
      run={start}
      isDisabled={shown === undefined}
      typedName={shown?.losses?.length ? name : undefined}
    >
      {children}
      {shown && <PlanSteps {...shown} />}
      {!shown && isFetching && <Loading />}
      {error && !isFetching && (
        <>
          <Failure error={error} />
          {overrides}
          <button type="button" onClick={() => void refetch()}>
            Try again
          </button>
        </>
      )}
    </Confirm>
  );
}
