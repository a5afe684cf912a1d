import { useQuery } from '@tanstack/react-query';
import { use, useId } from 'react';
import { CloseContext } from '../components/action.tsx';
import { Loading } from '../components/basics.tsx';
import { Review } from '../components/proposal.tsx';
import { planVariables } from '../data/compose.ts';

/** Gives the services the current values of some variables, and changes nothing else. */
export default function ApplyVariables({ stack, names }: { stack: string; names: readonly string[] }) {
  const close = use(CloseContext);
  // The plan must not change while it is shown, because the button applies exactly what the user has read.
  const { data, error } = useQuery({
    queryKey: ['variable plan', useId()],
    queryFn: () => planVariables(stack, names),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
  return <div className="stack">{data ? <Review proposal={data} onStarted={close} /> : <Loading error={error} />}</div>;
}
