import { type ComponentProps, useId, useState } from 'react';
import { useCluster } from '../data/cluster.ts';
import { quote } from '../data/format.ts';
import { denial, permissions } from '../data/session.ts';
import { STACK_LABEL } from '../data/specs.ts';

interface FieldProps extends Omit<ComponentProps<'input'>, 'onChange'> {
  label: string;
  hint?: string | undefined;
  suggestions?: readonly string[];
  onChange: (value: string) => void;
}

export function Field({ label, hint, suggestions, onChange, ...input }: FieldProps) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <input
        id={id}
        list={suggestions && `${id}-list`}
        aria-describedby={hint && `${id}-hint`}
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        onChange={(event) => onChange(event.target.value)}
        {...input}
      />
      {suggestions && (
        <datalist id={`${id}-list`}>
          {suggestions.map((text) => (
            <option key={text} value={text} />
          ))}
        </datalist>
      )}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

/** `options` maps each value to its text. */
export function Select({
  label,
  value,
  options,
  onChange,
}: {
  label: string;
  value: string;
  options: Record<string, string>;
  onChange: (value: string) => void;
}) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <select id={id} value={value} onChange={(event) => onChange(event.target.value)}>
        {Object.entries(options).map(([key, text]) => (
          <option key={key} value={key}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

export function Checkbox({
  label,
  checked,
  onChange,
}: {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label className="checkbox">
      <input type="checkbox" checked={checked} onChange={(event) => onChange(event.target.checked)} />
      {label}
    </label>
  );
}

export const labelFlags = (labels: Readonly<Record<string, string>> = {}) =>
  Object.entries(labels).map(([key, value]) => `--label ${quote(`${key}=${value}`)}`);

/** Returns the fields for the name and stack of a new object. As in `docker stack deploy`, the stack prefixes the name. */
export function useNaming() {
  const granted = permissions().grants.flatMap(({ Stack }) => Stack ?? []);
  const stacks = ['', ...useCluster().stacks, ...granted].filter((name) => !denial.operate(name || undefined));
  const [stack, setStack] = useState(stacks[0] ?? '');
  const [text, setText] = useState('');
  const Name = stack && !text.startsWith(`${stack}_`) ? `${stack}_${text}` : text;
  const fields = (
    <div className="fields">
      <Field
        label="Name"
        required
        value={text}
        onChange={setText}
        hint={text && Name !== text ? `The full name is ${Name}.` : undefined}
      />
      <Select
        label="Stack"
        value={stack}
        onChange={setStack}
        options={Object.fromEntries(stacks.map((name) => [name, name || 'None']))}
      />
    </div>
  );
  return { Name, Labels: stack ? { [STACK_LABEL]: stack } : {}, fields };
}
