package main

import (
	"encoding/json"
	"time"

	"sidelog"
)

// A start is an offset, "earliest" or "latest".
type start uint64

func (s *start) UnmarshalJSON(data []byte) error {
	if string(data) == `"earliest"` {
		*s = start(sidelog.Earliest)
		return nil
	}
	if string(data) == `"latest"` {
		*s = start(sidelog.Latest)
		return nil
	}
	return json.Unmarshal(data, (*uint64)(s))
}

// settings holds the settings of a log or a group. A nil field was not given.
type settings struct {
	RetainMs            *int    `json:"retain_ms"`
	RetainBytes         *uint64 `json:"retain_bytes"`
	BudgetBytes         *uint64 `json:"budget_bytes"`
	DropRead            *bool   `json:"drop_read"`
	KeyIndex            *bool   `json:"key_index"`
	IdempotencyWindowMs *int    `json:"idempotency_window_ms"`
	Compact             bool

	ByKey             bool    `json:"by_key"`
	LeaseMs           *int    `json:"lease_ms"`
	MaxAttempts       *uint16 `json:"max_attempts"`
	DelayMs           *int    `json:"delay_ms"`
	MaxDelayMs        *int    `json:"max_delay_ms"`
	TimeoutMs         *int    `json:"timeout_ms"`
	MaxHeld           *uint32 `json:"max_held"`
	MaxHeldPerKey     *uint32 `json:"max_held_per_key"`
	RateLimit         *uint32 `json:"rate_limit"`
	RatePerMs         *int    `json:"rate_per_ms"`
	ResultsMs         *int    `json:"results_ms"`
	DeadLog           *string `json:"dead_log"`
	SharesDeadLog     *bool   `json:"shares_dead_log"`
	Paused, Isolation *bool
	Fair              *bool
	From              string
}

func duration(ms *int) *time.Duration {
	if ms == nil {
		return nil
	}
	return sidelog.Ptr(time.Duration(*ms) * time.Millisecond)
}

func orZero[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

func (s settings) logChanges() sidelog.LogChanges {
	return sidelog.LogChanges{
		Retention: duration(s.RetainMs), RetainBytes: s.RetainBytes, BudgetBytes: s.BudgetBytes,
		DropRead: s.DropRead, KeyIndex: s.KeyIndex, IdempotencyWindow: duration(s.IdempotencyWindowMs),
	}
}

func (s settings) logSettings() sidelog.LogSettings {
	c := s.logChanges()
	return sidelog.LogSettings{
		Retention: orZero(c.Retention), RetainBytes: orZero(c.RetainBytes), BudgetBytes: orZero(c.BudgetBytes),
		DropRead: orZero(c.DropRead), KeyIndex: orZero(c.KeyIndex), IdempotencyWindow: orZero(c.IdempotencyWindow),
	}
}

func logFields(s sidelog.LogSettings) fields {
	return fields{
		"retain_ms": s.Retention.Milliseconds(), "retain_bytes": s.RetainBytes, "budget_bytes": s.BudgetBytes,
		"drop_read": s.DropRead, "key_index": s.KeyIndex, "idempotency_window_ms": s.IdempotencyWindow.Milliseconds(),
	}
}

func (s settings) groupChanges() sidelog.GroupChanges {
	changes := sidelog.GroupChanges{
		Lease: duration(s.LeaseMs), MaxAttempts: s.MaxAttempts, Delay: duration(s.DelayMs),
		MaxDelay: duration(s.MaxDelayMs), Timeout: duration(s.TimeoutMs), MaxHeld: s.MaxHeld,
		RateLimit: s.RateLimit, RatePer: duration(s.RatePerMs), Results: duration(s.ResultsMs),
		DeadLog: s.DeadLog, SharesDeadLog: s.SharesDeadLog, Paused: s.Paused,
		Fair: s.Fair, MaxHeldPerKey: s.MaxHeldPerKey,
	}
	if s.Isolation != nil {
		changes.NoIsolation = sidelog.Ptr(!*s.Isolation)
	}
	return changes
}

func (s settings) groupSettings() sidelog.GroupSettings {
	c := s.groupChanges()
	group := sidelog.GroupSettings{
		Lease: orZero(c.Lease), MaxAttempts: orZero(c.MaxAttempts), Delay: orZero(c.Delay),
		MaxDelay: orZero(c.MaxDelay), Timeout: orZero(c.Timeout), MaxHeld: orZero(c.MaxHeld),
		RateLimit: orZero(c.RateLimit), RatePer: orZero(c.RatePer), Results: orZero(c.Results),
		DeadLog: orZero(c.DeadLog), SharesDeadLog: orZero(c.SharesDeadLog), Paused: orZero(c.Paused),
		NoIsolation: orZero(c.NoIsolation), ByKey: s.ByKey, Fair: orZero(c.Fair), MaxHeldPerKey: orZero(c.MaxHeldPerKey),
	}
	if s.From == "latest" {
		group.From = sidelog.FromLatest()
	}
	return group
}

func groupFields(s sidelog.GroupSettings) fields {
	return fields{
		"lease_ms": s.Lease.Milliseconds(), "max_attempts": s.MaxAttempts, "delay_ms": s.Delay.Milliseconds(),
		"max_delay_ms": s.MaxDelay.Milliseconds(), "timeout_ms": s.Timeout.Milliseconds(), "max_held": s.MaxHeld,
		"rate_limit": s.RateLimit, "rate_per_ms": s.RatePer.Milliseconds(), "results_ms": s.Results.Milliseconds(),
		"dead_log": s.DeadLog, "shares_dead_log": s.SharesDeadLog, "paused": s.Paused,
		"isolation": !s.NoIsolation, "by_key": s.ByKey, "fair": s.Fair, "max_held_per_key": s.MaxHeldPerKey,
	}
}
