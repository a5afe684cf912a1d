import { Icon } from './icon.tsx';

/** Edits a list of `KEY=VALUE` entries. Each has its own field, because a value can contain line breaks. */
export function Entries({
  noun,
  entries,
  onChange,
}: {
  noun: string;
  entries: readonly string[];
  onChange: (entries: string[]) => void;
}) {
  return (
    <div className="field">
      {entries.map((entry, at) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: an entry has no identity other than its position
        <div className="row" key={at}>
          <textarea
            rows={entry.split('\n').length}
            aria-label={`${noun} ${at + 1}`}
            placeholder="KEY=VALUE"
            spellCheck={false}
            value={entry}
            onChange={(event) => onChange(entries.with(at, event.target.value))}
          />
          <button
            type="button"
            className="quiet"
            aria-label={`Remove ${noun} ${at + 1}`}
            onClick={() => onChange(entries.toSpliced(at, 1))}
          >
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
