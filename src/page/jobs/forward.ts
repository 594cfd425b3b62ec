// The screen of one forward: its state, its charts and its dead letters.
import { Failure, request } from '../api.ts';
import { type Tile, tile } from '../chart.ts';
import { badge, type Column, element, facts, heading, show, small } from '../dom.ts';
import { counted, duration, number, visible } from '../format.ts';
import { forwardBadge } from '../readers.ts';
import { queryOf, type Route } from '../route.ts';
import type { Forward, Letter, LetterPage } from './responses.ts';
import { changeButton } from './changes.ts';
import { errorInFull, errorSummary, LIST_LENGTH, type List, openedBar } from './list.ts';
import { pageFrom, showList, showOpened, timeOf, toolbar } from './list.ts';
import { Samples } from './samples.ts';
import type { Loaded, Subject } from './subject.ts';

const COLUMNS: readonly Column[] = [
  { head: 'Offset' },
  { head: 'Failed at' },
  { head: 'Reason' },
  { head: 'Response', kind: 'wide' },
];

const pathOf = (name: string): string => `forwards/${encodeURIComponent(name)}`;

export class ForwardScreen implements Subject {
  readonly #path: string;
  readonly #samples = new Samples<Forward>();

  constructor(name: string) {
    this.#path = pathOf(name);
  }

  async load(route: Route): Promise<Loaded | Failure> {
    const query = queryOf({ from: route.from, limit: LIST_LENGTH });
    const [forward, page] = await Promise.all([
      request<Forward>(this.#path),
      request<LetterPage>(`${this.#path}/dead-letters?${query}`),
    ]);
    const hasStatistics = !(forward instanceof Failure) && !['starting', 'unknown'].includes(forward.state);
    this.#samples.add(hasStatistics ? forward : null);
    if (forward instanceof Failure) return forward;
    const letters = page instanceof Failure ? [] : page.letters;
    const draw = (): void => {
      showHead(forward);
      show('tiles', ...tilesOf(this.#samples).map(tile));
      const title = element(
        'h2',
        {},
        'Dead letters ',
        small(hasStatistics ? number(forward.deadWaiting) : ''),
      );
      show('job-tabs', title, ...(letters.length > 0 ? buttonsFor(forward) : []));
      showList(route, page instanceof Failure ? page : listOf(forward, page));
      showLetter(
        route,
        forward,
        letters.find(({ letter }) => letter === route.open),
      );
    };
    return { draw, failure: page instanceof Failure ? page : null };
  }
}

function showHead({ name, state, target, lastError }: Forward): void {
  const title = [heading(`Forward ${name}`), forwardBadge(state), small(target && `→ ${visible(target)}`)];
  const reason = lastError === '' ? [] : [element('p', {}, visible(lastError))];
  show('subject', element('div', { class: 'bar' }, ...title), ...reason);
}

function tilesOf(samples: Samples<Forward>): Tile[] {
  const rate = (title: string, total: 'sent' | 'dead'): Tile => {
    return {
      title,
      series: samples.rates((forward) => forward[total]),
      format: number,
      note: small('records'),
    };
  };
  const ages = samples.levels(({ oldestAgeMs }) => oldestAgeMs);
  return [
    {
      title: 'Behind',
      series: samples.levels(({ behind }) => behind),
      format: number,
      note: small('records'),
    },
    { title: 'Waiting time', series: ages, format: duration, note: small('of the oldest record') },
    rate('Sent per second', 'sent'),
    rate('Dead letters per second', 'dead'),
  ];
}

function listOf(forward: Forward, { letters, next }: LetterPage): List {
  const items = letters.map((letter) => ({
    id: letter.letter,
    label: number(letter.offset),
    cells: [timeOf(letter.deadAt), visible(letter.reason), errorSummary(responseOf(letter))],
    buttons: letter.isQueued ? [badge('good', 'Queued')] : buttonsFor(forward, letter),
  }));
  const whenEmpty =
    forward.deadWaiting > 0
      ? 'The dead-letter log no longer has the counted dead letters.'
      : 'There are no dead letters.';
  return { columns: COLUMNS, items, next: pageFrom(next), whenEmpty };
}

const responseOf = ({ status, answer }: Letter): string => `${status} ${answer}`.trim();

function showLetter(route: Route, forward: Forward, letter: Letter | undefined): void {
  if (letter === undefined) {
    showOpened(route);
    return;
  }
  const buttons = letter.isQueued ? [] : buttonsFor(forward, letter);
  const children = [
    openedBar(route, `Dead letter of record ${number(letter.offset)}`, toolbar(...buttons)),
    facts([
      ['Failed at', timeOf(letter.deadAt)],
      ['Reason', visible(letter.reason)],
    ]),
    ...errorInFull('Upstream response', responseOf(letter)),
  ];
  showOpened(route, children, { log: forward.deadLetterLog, offset: letter.letter });
}

/** The Retry and Discard buttons for one dead letter or, without `one`, for all waiting dead letters. */
function buttonsFor({ name, deadWaiting, position, compactedTarget }: Forward, one?: Letter): Element[] {
  const what = one ? `record ${number(one.offset)}` : counted(deadWaiting, 'dead letter');
  const suffix = one ? '' : ' all';
  const noun = one ? 'dead letter' : counted(deadWaiting, 'dead letter');
  const skipped = 'skipped';
  const order = one
    ? 'The upstream receives the record out of order. Any part that it already accepted is sent twice.'
    : 'The upstream receives the records out of order. Partly accepted records are skipped.';
  const revival = `An old record can overwrite a newer value in the compacted log ${compactedTarget}, or revive an erased one.`;
  return [
    changeButton(`Retry${suffix}`, {
      question: `Send ${what} of forward ${name} again?`,
      effect: compactedTarget === undefined ? order : revival,
      verb: `Retry ${noun}`,
      path: `${pathOf(name)}/retry-dead`,
      body: one ? { letters: [one.letter] } : { before: position },
      done: 'Done',
      counts: { letters: 'queued', skipped, partlyAccepted: 'skipped as partly accepted' },
    }),
    changeButton(`Discard${suffix}`, {
      question: `Discard ${what} of forward ${name}?`,
      effect: 'A discarded record stays in the dead-letter log, but cannot be retried.',
      verb: `Discard ${noun}`,
      isFinal: true,
      path: `${pathOf(name)}/discard-dead`,
      body: one ? { letters: [one.letter] } : { letters: 'all', before: position },
      done: 'Done',
      counts: { letters: 'discarded', skipped },
    }),
  ];
}
