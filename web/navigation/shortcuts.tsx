import { useEffect } from 'react';
import { useLocation } from 'wouter';
import { visibleSections } from './sections.ts';

export type Overlay = 'palette' | 'shortcuts';

export const PALETTE_KEYS = navigator.platform.startsWith('Mac') ? '⌘ K' : 'Ctrl K';
/** The second key of a sequence must follow within this time. */
const SEQUENCE_MS = 3_000;

/** Moves the focus to the first link or button of the next or previous row. */
function focusRow(step: 1 | -1): void {
  const rows = [...document.querySelectorAll('main :is(tbody tr, article):has(a, button)')];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(0, at + step)]?.querySelector<HTMLElement>('a, button')?.focus();
}

/** Handles the keyboard shortcuts. Dialogs and terminals keep all their keys, and fields keep the plain ones. */
export function useShortcuts(open: (overlay: Overlay) => void): void {
  const [, navigate] = useLocation();
  useEffect(() => {
    let sequenceEnd = 0;
    const commandFor = ({ key, ctrlKey, metaKey, altKey, timeStamp }: KeyboardEvent) => {
      const isSecondKey = timeStamp < sequenceEnd;
      sequenceEnd = 0;
      if (document.querySelector('dialog[open], .xterm:focus-within')) return undefined;
      if (ctrlKey || metaKey) return key === 'k' ? () => open('palette') : undefined;
      if (leavesSearchField(key)) return () => focusRow(1);
      if (altKey || isTyping()) return undefined;
      const section = isSecondKey && visibleSections().find((each) => each.key === key);
      if (section) return () => navigate(section.href);
      if (key === 'g') sequenceEnd = timeStamp + SEQUENCE_MS;
      const filter = document.querySelector<HTMLElement>('main [type=search]');
      return {
        j: () => focusRow(1),
        k: () => focusRow(-1),
        '/': () => (filter ? filter.focus() : open('palette')),
        '?': () => open('shortcuts'),
      }[key];
    };
    const listener = (event: KeyboardEvent) => {
      const command = commandFor(event);
      if (command === undefined) return;
      event.preventDefault();
      command();
    };
    addEventListener('keydown', listener);
    return () => removeEventListener('keydown', listener);
  }, [navigate, open]);
}

export function Shortcuts() {
  const shortcuts = {
    'Search or run a command': PALETTE_KEYS,
    'Filter this page': '/',
    'Next row': 'j',
    'Previous row': 'k',
    'Open the row': 'Enter',
    ...Object.fromEntries(visibleSections().map(({ label, key }) => [label, `g ${key}`])),
  };
  return (
    <dl className="shortcuts">
      {Object.entries(shortcuts).map(([label, keys]) => (
        <div key={label} className="row spread">
          <dt>{label}</dt>
          <dd>
            {keys.split(' ').map((key) => (
              <kbd key={key}>{key}</kbd>
            ))}
          </dd>
        </div>
      ))}
    </dl>
  );
}

function isTyping(): boolean {
  return document.activeElement?.matches('input:not([type=checkbox]), textarea, select') === true;
}

/** Whether a key moves the focus from a search field to its results. A field with suggestions needs the key itself. */
function leavesSearchField(key: string): boolean {
  return key === 'ArrowDown' && document.activeElement?.matches('[type=search]:not([list])') === true;
}
