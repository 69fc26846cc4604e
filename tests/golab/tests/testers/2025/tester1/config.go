package tester

type Config struct {
	Operations int
}

func (cfg *Config) Op() {
	cfg.Operations++
}

// Retry is an operation that the tester makes by itself.
func (cfg *Config) Retry() {
	cfg.Op()
}
