// The buttons that change something.
//
// Invariant: nothing is sent before the viewer has confirmed it in the dialog, and what is sent is what the
// dialog asked about, whatever the page or its URL have come to show since.
import { askForToken, Failure, request } from '../api.ts';
import { badge, byId, element, inputOf, show } from '../dom.ts';
import { number, visible } from '../format.ts';

const SUCCESS_SHOWN_MS = 8000;

/** Plain data, since it is kept in its button: `show` copies attributes, and no handlers. */
export interface Change {
  readonly question: string;
  readonly effect: string;
  /** The text of the button that confirms. */
  readonly verb: string;
  readonly isFinal?: boolean;
  /** Follows /v1/. */
  readonly path: string;
  readonly method?: 'PATCH';
  readonly body?: object;
  /** A number of the body that the viewer gives. */
  readonly field?: { readonly name: string; readonly label: string; readonly value: number };
  /** What is said afterwards. */
  readonly done: string;
  /** Fields of the answer that are told too, unless they are 0, each with the words that follow its number. */
  readonly counts?: Readonly<Record<string, string>>;
}

let asked: Change | null = null;
let outcomeTimer: number | undefined;

const dialog = (): HTMLDialogElement => byId('confirm') as HTMLDialogElement;

export function changeButton(text: string, change: Change): Element {
  return element('button', { 'data-change': JSON.stringify(change), title: change.question }, text);
}

/** `onChanged` is called after each request, also a failed one. */
export function offerChanges(onChanged: () => void): void {
  document.querySelector('main')!.addEventListener('click', ({ target }) => {
    const change = (target as Element).closest('button')?.dataset.change;
    if (change !== undefined && !dialog().open) ask(JSON.parse(change) as Change);
  });
  byId('confirm-no').onclick = () => dialog().close();
  byId('confirm-form').onsubmit = (event) => {
    event.preventDefault();
    const change = asked;
    asked = null;
    dialog().close();
    if (change !== null) void send(change, inputOf('amount').valueAsNumber).then(onChanged);
  };
}

export function clearOutcome(): void {
  clearTimeout(outcomeTimer);
  show('outcome');
}

function ask(change: Change): void {
  const { question, effect, verb, isFinal, field } = change;
  asked = change;
  clearOutcome();
  show('question', question);
  show('effect', effect);
  show('confirm-yes', verb);
  byId('confirm-yes').className = isFinal ? 'final' : 'primary';
  show('amount-name', field?.label ?? '');
  const amount = inputOf('amount');
  amount.value = `${field?.value ?? ''}`;
  amount.disabled = field === undefined;
  amount.parentElement!.hidden = field === undefined;
  // The first control gets the focus: the field, or else the button that changes nothing.
  dialog().showModal();
  if (field !== undefined) amount.select();
}

async function send({ path, method, body, field, done, counts = {} }: Change, amount: number): Promise<void> {
  show('outcome', 'Waiting for the server…');
  const json = field === undefined ? body : { ...body, [field.name]: amount };
  const answer = await request<Record<string, number>>(path, method ?? 'POST', json);
  clearOutcome();
  if (answer instanceof Failure) {
    const doubt = answer.status === 0 ? ' The change may have been made all the same.' : '';
    show('outcome', badge('bad', visible(answer.message) + doubt));
    if (answer.needsToken) askForToken(true);
    if (answer.needsToken) inputOf('token').focus();
    return;
  }
  const told = Object.entries(counts).flatMap(([name, words]) => {
    return answer[name] ? `${number(answer[name])} ${words}` : [];
  });
  show('outcome', badge('good', told.length > 0 ? `${done}: ${told.join(', ')}.` : `${done}.`));
  outcomeTimer = setTimeout(clearOutcome, SUCCESS_SHOWN_MS);
}
