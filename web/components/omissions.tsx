import type { Omission } from '../../src/contract/index.ts';
import { Checkbox } from './fields.tsx';

interface Props {
  readonly omissions: readonly Omission[];
  /** The values of `Accept` whose boxes are checked. */
  readonly accepted: readonly string[];
  readonly onChange: (accepted: string[]) => void;
}

/**
 * Lists what a stack has and a plan lacks. The user gives up each thing with its own box. A message may say that something
 * is kept, so it must not be the label of that box.
 */
export function Omissions({ omissions, accepted, onChange }: Props) {
  const groups = Map.groupBy(omissions, ({ Accept }) => Accept);
  return Array.from(groups, ([key, group]) => (
    <div key={key} className="field">
      {group.map(({ Message }) => (
        <span key={Message}>{Message}.</span>
      ))}
      <Checkbox
        label={`Give that up (${key})`}
        checked={accepted.includes(key)}
        onChange={(isChecked) => onChange(isChecked ? [...accepted, key] : accepted.filter((each) => each !== key))}
      />
    </div>
  ));
}
