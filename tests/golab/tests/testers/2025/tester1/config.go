package tester

type Config struct {
	Operations int
}

func (cfg *Config) Op() {
	cfg.Operations++
}
