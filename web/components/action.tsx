import { useMutation } from '@tanstack/react-query';
import { createContext, type ReactNode, use, useId, useRef, useState } from 'react';
import { createPortal } from 'react-dom';
import { sentence } from '../data/format.ts';
import { Command, Failure, Notice } from './basics.tsx';
import { Icon, type IconName } from './icon.tsx';

const CloseContext = createContext<(() => void) | undefined>(undefined);

interface ActionProps {
  label: string;
  /** The name of the object. It completes the title of the dialog. */
  subject: string;
  /** The reason why the action is disabled. */
  denied: string | undefined;
  icon?: IconName;
  kind?: 'primary' | 'quiet';
  children: ReactNode;
}

/** A button that opens a dialog. A disabled button can still be focused, so that its reason can be read. */
export function Action({ label, subject, denied, icon, kind, children }: ActionProps) {
  const [isOpen, setOpen] = useState(false);
  const dialog = useRef<HTMLDialogElement>(null);
  const [show] = useState(() => (element: HTMLDialogElement | null) => {
    dialog.current = element;
    element?.showModal();
  });
  const id = useId();
  const title = `${label} ${subject}`.trim();
  return (
    <span className="action">
      <button
        type="button"
        className={kind}
        aria-label={title}
        aria-disabled={denied !== undefined}
        aria-describedby={denied && id}
        onClick={() => setOpen(denied === undefined)}
      >
        {icon && <Icon name={icon} />}
        {label}
      </button>
      {denied && (
        <span role="tooltip" id={id}>
          {denied}
        </span>
      )}
      {isOpen &&
        createPortal(
          <dialog ref={show} aria-label={title} onClose={() => setOpen(false)}>
            <h2>{title}</h2>
            <CloseContext value={() => dialog.current?.close()}>{children}</CloseContext>
            <button type="button" className="quiet close" aria-label="Close" onClick={() => dialog.current?.close()}>
              <Icon name="bad" />
            </button>
          </dialog>,
          document.body,
        )}
    </span>
  );
}

interface ConfirmProps {
  verb: string;
  /** The equivalent CLI command. */
  command: string;
  run: () => Promise<unknown>;
  isDestructive?: boolean;
  isDisabled?: boolean;
  children: ReactNode;
}

/** The form inside an `Action`. It closes the dialog after `run`, unless there is an error or a warning to read. */
export function Confirm({ verb, command, run, isDestructive, isDisabled, children }: ConfirmProps) {
  const close = use(CloseContext);
  const {
    mutate,
    data: warnings,
    error,
    isPending,
  } = useMutation({
    mutationFn: async () => ((await run()) as { Warnings?: string[] | null } | undefined)?.Warnings ?? [],
    onSuccess: ({ length }) => length === 0 && close?.(),
  });
  if (warnings?.length)
    return (
      <div className="stack">
        The change was applied.
        {warnings.map((text) => (
          <Notice key={text} tone="warn">
            {sentence(text)}
          </Notice>
        ))}
      </div>
    );
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        mutate();
      }}
    >
      {children}
      <div className="field">
        <small>Equivalent command</small>
        <Command text={command} />
      </div>
      <Failure error={error} />
      <footer className="row">
        <button type="button" onClick={close}>
          {isPending ? 'Hide' : 'Cancel'}
        </button>
        <button type="submit" className={isDestructive ? 'danger' : 'primary'} disabled={isPending || isDisabled}>
          {isPending && <Icon name="busy" />}
          {verb}
        </button>
      </footer>
    </form>
  );
}
