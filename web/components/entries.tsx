import { useState } from 'react';
import { maskEntry } from '../data/masking.ts';
import { Icon } from './icon.tsx';

/** Edits a list of `KEY=VALUE` entries. Each has its own field, because a value can contain line breaks. */
export function Entries({
  noun,
  entries,
  hidesValues = false,
  onChange,
}: {
  noun: string;
  entries: readonly string[];
  /** Masks the initial entries. Each can be edited once the user has revealed it. */
  hidesValues?: boolean;
  onChange: (entries: string[]) => void;
}) {
  const [hidden, setHidden] = useState(() => entries.map(() => hidesValues));
  const remove = (at: number) => {
    setHidden(hidden.toSpliced(at, 1));
    onChange(entries.toSpliced(at, 1));
  };
  return (
    <div className="field">
      {entries.map((entry, at) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: an entry has no identity other than its position
        <div className="row" key={at}>
          <textarea
            rows={hidden[at] ? 1 : entry.split('\n').length}
            aria-label={`${noun} ${at + 1}`}
            placeholder="KEY=VALUE"
            spellCheck={false}
            readOnly={hidden[at]}
            value={hidden[at] ? maskEntry(entry) : entry}
            onChange={(event) => onChange(entries.with(at, event.target.value))}
          />
          {hidesValues && at < hidden.length && (
            <button
              type="button"
              className="quiet"
              aria-label={`${hidden[at] ? 'Edit' : 'Hide'} ${noun} ${at + 1}`}
              onClick={() => setHidden(hidden.with(at, !hidden[at]))}
            >
              {hidden[at] ? 'Edit' : 'Hide'}
            </button>
          )}
          <button type="button" className="quiet" aria-label={`Remove ${noun} ${at + 1}`} onClick={() => remove(at)}>
            <Icon name="bad" />
          </button>
        </div>
      ))}
      <div>
        <button type="button" onClick={() => onChange([...entries, ''])}>
          Add a {noun}
        </button>
      </div>
    </div>
  );
}
